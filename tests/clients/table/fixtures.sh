# Makes the files of the table in the current folder, and prints its variables. `ipfs` is Kubo.
# Both sides import all.car, and so pin everything that `keep` names.

links=
keep() { echo "$1=$2"; export "$1=$2"; links+="${links:+,}{\"/\":\"$2\"}"; }
add() { ipfs add -rQ --pin=false "$@"; }
add1() { add --cid-version=1 "$@"; }
block() { ipfs block put --cid-codec="$1"; }

printf 'hello, world\n' > hello.txt
: > empty
seq 1 150000 > big
seq 1 2000 > medium
head -c 262144 big > chunk
head -c 262145 big > chunk-and-one
head -c 700000 /dev/zero > zeros
head -c 2097153 /dev/zero > too-big
printf '*.log\nsub\n' > rules

mkdir -p tree/sub/deep tree/hollow
cp hello.txt medium empty tree
echo secret > tree/.hidden
echo logged > tree/run.log
echo inner > tree/sub/inner.txt
echo deepest > tree/sub/deep/leaf.txt
cp hello.txt tree/sub/again.txt
ln -s hello.txt tree/link
ln -s hello.txt link

mkdir many
for n in $(seq 1 120); do echo "file $n" > "many/file-$n.txt"; done

mkdir names bytes breaks
for name in 'with space' 'per%20cent' 'plus+and&' 'què?#' '日本語.txt' 'quo"te' 'back\slash' -dash; do
    echo "$name" > "names/$name"
done
echo long > "names/$(printf 'n%.0s' $(seq 1 200))"
mkdir bytes/$'dir\xff'
echo latin > bytes/$'caf\xe9'
echo below > bytes/$'dir\xff'/file
echo icon > breaks/$'Icon\r'
echo lines > breaks/$'two\nlines'

mkdir -p dated/sub
echo private > dated/private
echo 'echo run' > dated/script
cp big dated/sub/big
chmod 600 dated/private
chmod 755 dated/script
chmod 750 dated/sub
touch -d @1500000000.25 dated/private
touch -d @1600000000 dated/script dated/sub/big dated/sub dated

mkdir types
printf '<!DOCTYPE html><html><body>page</body></html>\n' | tee types/page.html > types/page
printf '{"a":[1,2]}\n' | tee types/data.json > types/data
printf '<svg xmlns="http://www.w3.org/2000/svg"></svg>\n' | tee types/image.svg > types/drawing
printf '\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0\0\1\0\0\0\1\10\2\0\0\0' | tee types/image.png > types/picture
printf '\xff\xd8\xff\xe0\0\x10JFIF\0\1\1\0\0\1\0\1\0\0' > types/photo
printf 'GIF89a\1\0\1\0\0\0\0;' > types/animation
printf '%%PDF-1.4\n%%%%EOF\n' | tee types/paper.pdf > types/paper
printf '\0asm\1\0\0\0' > types/code.wasm
printf '\0\1\2\3\xfe\0\7' > types/binary
gzip -n < hello.txt > types/packed
echo 'body { color: red }' > types/style.css
echo 'export const a = 1' | tee types/code.js > types/code.mjs
echo 'grüße' > types/words

mkdir -p site/docs site/plain site/articles
for page in index one two missing gone legal docs/index articles/first; do echo "<html>$page</html>" > "site/$page.html"; done
echo 'no index here' > site/plain/note.txt
cp -r site app
cp -r site crlf
cp -r site broken
cp -r site forced
cp -r site huge
cat > site/_redirects <<'RULES'
# A comment, and an empty line.

/default /one.html
/moved /one.html 301
/found /two.html 302
/other /two.html 303
/temporary /two.html 307
/permanent /two.html 308
/rewritten /one.html 200
/one.html /two.html 301
/posts/:year/:title /articles/:year-:title 301
/read/:name /articles/:name.html 200
/old/* /articles/:splat 302
/search /two.html?from=search 302
/away https://example.com/there 302
/dangling /nothing.html 200
/lost/* /missing.html 404
/removed /gone.html 410
/blocked /legal.html 451
RULES
echo '/* /index.html 200' > app/_redirects
printf '/a /one.html 301\r\n/b /two.html 200\r\n' > crlf/_redirects
echo '/a /one.html 999' > broken/_redirects
echo '/a /one.html 301!' > forced/_redirects
seq -f '/from-%g /one.html 301' 1 4000 > huge/_redirects

keep HELLO "$(add hello.txt)"
keep RAW "$(add1 hello.txt)"
keep EMPTY "$(add empty)"
keep BIG "$(add big)"
keep BIG1 "$(add1 big)"
keep DEEP "$(add1 --chunker=size-512 --max-file-links=3 medium)"
keep TRICKLE "$(add --trickle --chunker=size-256 --max-file-links=4 medium)"
keep BUZHASH "$(add1 --chunker=buzhash big)"
keep RABIN "$(add --chunker=rabin-64-256-512 medium)"
keep INLINED "$(add1 --inline --inline-limit=64 tree)"
keep SHA3 "$(add --hash=sha3-256 tree)"
keep ZEROS "$(add1 zeros)"
keep BLAKE "$(add --hash=blake2b-256 medium)"
keep LINK "$(add link)"
keep TREE "$(add tree)"
keep TREE1 "$(add1 tree)"
keep SHARDED "$(add1 --max-directory-links=10 --max-hamt-fanout=16 many)"
keep NAMES "$(add1 names)"
keep DATED "$(add1 --preserve-mode --preserve-mtime dated)"
keep TYPES "$(add1 types)"
for name in site app crlf broken forced huge; do keep "${name^^}" "$(add1 $name)"; done
keep SITE0 "$(add site)"
keep LEAF "$(echo '{"name":"leaf","list":[1,2.5,null,true]}' | ipfs dag put)"
printf '{"text":"é","bytes":{"/":{"bytes":"AAEC"}},"in":{"n":-7},"leaf":{"/":"%s"},"tree":{"/":"%s"}}' "$LEAF" "$TREE1" > node.json
keep DAGCBOR "$(ipfs dag put node.json)"
keep DAGJSON "$(ipfs dag put --store-codec=dag-json node.json)"
keep JSON "$(printf '{ "plain": true }' | block json)"
keep CBOR "$(printf '\xa1\x61a\x01' | block cbor)"

echo "ABSENT=$(echo 'never stored' | add1 --only-hash)"
echo "INLINE=$(echo inlined | add1 --only-hash --inline)"
echo "HELLO32=$(ipfs cid base32 "$HELLO")"
echo "SITE032=$(ipfs cid base32 "$SITE0")"
echo "SITE36=$(ipfs cid format -b base36 "$SITE")"
echo "LONGCID=$(add --only-hash --hash=sha2-512 hello.txt)"

ipfs dag export "$TREE1" > tree.car
ipfs dag export "$DAGCBOR" > node.car
ipfs dag export "$(echo "[$links]" | ipfs dag put)" > all.car
