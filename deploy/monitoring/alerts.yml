# Alerts for Prometheus. Name this file under `rule_files`, and scrape `/metrics` of every node as the job `blockraft`.
# docs/reference/events.md and docs/operate/recovery.md say more about each alert.
groups:
  - name: blockraft
    rules:
      - alert: BlockraftNodeDown
        expr: up{job="blockraft"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} doesn't answer.
          action: Start the node again; it catches up by itself. If its disk is lost, replace the member.

      - alert: BlockraftAllNodesDown
        expr: max by (job) (up{job="blockraft"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node answers.
          action: Start the members. If `blockraft status` reaches them, check the token and the network of Prometheus.

      - alert: BlockraftNoLeader
        expr: max by (job) (blockraft_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader, so nothing can be stored.
          action: Start members that are away, since a majority of the voters has to answer. Then check the network between them.

      - alert: BlockraftMemberUnreachable
        expr: blockraft_peer_connected == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has no connection to member {{ $labels.member }}.
          action: Start that member if it is away. Otherwise compare its address in `blockraft members list` with the one where it listens, and let UDP through.

      - alert: BlockraftNoVoterToSpare
        expr: blockraft_voter_to_spare == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: One more failure would stop writes until a member has caught up.
          action: Start members that are away, and stop none. `blockraft members list` shows what each of them lacks, and `blockraft status` which disk is full.

      - alert: BlockraftMemberFarBehind
        expr: blockraft_member_lag_bytes > 268435456 or blockraft_member_lag_entries > 10000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} stays far behind the leader.
          action: Check the disk and the network of that member. One that was away for long needs time to catch up.

      - alert: BlockraftCatchUpStuck
        expr: blockraft_snapshot_imported_blocks <= blockraft_snapshot_imported_blocks offset 10m
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} makes no progress with its snapshot.
          action: Run `blockraft status`, which names full disks and members that lack copies.

      - alert: BlockraftDiskFull
        expr: blockraft_store_state{state="full"} == 1
        labels: { severity: critical }
        annotations:
          summary: The disk of node {{ $labels.instance }} is full, and puts are refused.
          action: Delete blocks, or enlarge the disk. The log says `too_many_files_open` if files are lacking instead of space.

      - alert: BlockraftDiskFullSoon
        expr: predict_linear(blockraft_disk_free_bytes[6h], 3 * 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.instance }} will be full within three days.
          action: Enlarge the disk, remove pins that nobody needs, and collect with `blockraft gc --remove`.

      - alert: BlockraftDiskFailing
        expr: blockraft_store_state{state=~"stalled|failed"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The disk of node {{ $labels.instance }} doesn't finish its writes.
          action: Check the disk, then restart the node. Replace the member if the disk is failing.

      - alert: BlockraftLogWritesStall
        expr: increase(blockraft_log_write_stalls_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Writes to the log of node {{ $labels.instance }} take longer than an election timeout.
          action: Check the disk, and what else writes to it.

      - alert: BlockraftManyElections
        expr: max by (job) (changes(blockraft_term[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: The cluster elects a new leader again and again.
          action: Look for members with slow disks or a bad network. The log of each node says why it stopped following.

      - alert: BlockraftLogEndLost
        expr: blockraft_log_end_lost == 1
        labels: { severity: critical }
        annotations:
          summary: The log of node {{ $labels.instance }} lost its end, so the node gives no vote.
          action: Keep the other members running until the node has its log again. Check why the disk lost what was synced.

      - alert: BlockraftRepairsWait
        # A cold read that the bucket fails asks the peers, and counts as a repair meanwhile.
        expr: min_over_time(blockraft_repairs[30m]) > 0 unless increase(blockraft_bucket_failed_reads_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Damaged or missing blocks of node {{ $labels.instance }} wait for their repair.
          action: Start members that are away, since they have the blocks. Check the disk of the node.

      - alert: BlockraftBlocksDamaged
        # The second part sees damage that was found before the first scrape.
        expr: >-
          increase(blockraft_blocks_damaged_total[1h]) > 0
          or (blockraft_blocks_damaged_total > 0 unless blockraft_blocks_damaged_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} found damaged or missing blocks on its disk.
          action: The node repairs the blocks by itself. Check the disk, and replace the member if the disk is failing.

      - alert: BlockraftBlocksUnrepairable
        expr: blockraft_blocks_unrepairable > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} gets no good copy of {{ $value }} blocks.
          action: Start members that are away, and free a full disk. Otherwise put the blocks again; `blockraft scrub` names them.

      - alert: BlockraftCatalogSuspect
        expr: max by (job) (blockraft_catalog_suspect) == 1
        labels: { severity: critical }
        annotations:
          summary: The members' catalogs differ or have wrong counts, and collection is stopped.
          action: Run `blockraft status`, which names the member and the cure.

      - alert: BlockraftCatalogNotCompared
        expr: max by (job) (blockraft_catalog_uncompared_members) > 0
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: The catalogs of {{ $value }} members couldn't be compared.
          action: Start members that are away, and run `blockraft scrub`.

      - alert: BlockraftCatalogUnderflow
        expr: increase(blockraft_catalog_underflows_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A count in the catalog of node {{ $labels.instance }} was too low.
          action: Run `blockraft scrub --holds`.

      - alert: BlockraftScrubOverdue
        expr: time() - blockraft_scrub_last_pass_timestamp_seconds > 2 * (blockraft_scrub_period_seconds > 0)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The last full scrub of node {{ $labels.instance }} ended {{ $value | humanizeDuration }} ago.
          action: Raise `scrub_bytes_per_second` or `scrub_period_seconds`. Look for `scrub_interrupted` in the trace.

      - alert: BlockraftCertificateEnds
        expr: blockraft_certificate_end_timestamp_seconds{owner="node"} - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of node {{ $labels.instance }} ends in {{ $value | humanizeDuration }}.
          action: Renew it with `blockraft members renew`.

      - alert: BlockraftHttpsCertificateEnds
        expr: blockraft_certificate_end_timestamp_seconds{owner="https"} - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The HTTPS certificate of node {{ $labels.instance }} ends in {{ $value | humanizeDuration }}.
          action: Replace the files that `http_certificate` and `http_key` name. The node needs no restart.

      - alert: BlockraftHttpInsecure
        expr: blockraft_http_insecure == 1
        labels: { severity: warning }
        annotations:
          summary: Everybody who reaches node {{ $labels.instance }} over HTTP may read, write and delete.
          action: Use a certificate and tokens, and remove `http_insecure` from blockraft.toml.

      - alert: BlockraftHttpOverloaded
        expr: rate(blockraft_http_overloads_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} keeps refusing HTTP requests with status 429.
          action: Spread the clients over more nodes, or let them send fewer requests at a time.

      - alert: BlockraftAuthorityEnds
        expr: min by (job) (blockraft_certificate_end_timestamp_seconds{owner="authority"}) - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of the cluster's authority ends in {{ $value | humanizeDuration }}.
          action: Give the authority a successor with `blockraft authority renew`.

      - alert: BlockraftBackupOld
        expr: time() - max by (job) (blockraft_backup_timestamp_seconds) > 36 * 3600
        labels: { severity: warning }
        annotations:
          summary: The last backup is {{ $value | humanizeDuration }} old.
          action: Read `journalctl -u blockraft-backup`, and run `blockraft backup create`.

      - alert: BlockraftNeverBackedUp
        expr: max by (job) (blockraft_blocks) > 0 unless on (job) blockraft_backup_timestamp_seconds
        for: 36h
        labels: { severity: warning }
        annotations:
          summary: The cluster has blocks, and has never been backed up.
          action: Run `blockraft backup create`, and schedule it for every night.

      - alert: BlockraftBlocksFell
        # The maximum over the members ignores a member that starts empty.
        expr: >-
          max by (job) (max_over_time(blockraft_blocks[1h])) - max by (job) (blockraft_blocks) > 100
          and max by (job) (blockraft_blocks) < 0.8 * max by (job) (max_over_time(blockraft_blocks[1h]))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The cluster has {{ $value }} blocks fewer than within the last hour, a fall of more than 20 %.
          action: Look for `audited` in the logs of all members. If the removal was a mistake, stop `blockraft backup prune` and restore the roots.

      - alert: BlockraftBucketTrouble
        expr: blockraft_bucket_trouble == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has trouble with the bucket.
          action: Run `blockraft bucket status`, which names the failure. Check the bucket's server, and the keys of the node.

      - alert: BlockraftBucketReadsFail
        expr: rate(blockraft_bucket_failed_reads_total[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} can't read evicted blocks.
          action: Run `blockraft bucket status`, which names failures and damaged packs.

      - alert: BlockraftBucketBacklogStays
        # Steady writes always leave a backlog, but it falls with each pack.
        expr: >-
          max by (job) (min_over_time(blockraft_bucket_backlog_bytes[15m])
          >= max_over_time(blockraft_bucket_backlog_bytes[15m] offset 15m)) > 0
          and on (job) blockraft_bucket_phase{phase="attached"} == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The backlog for the bucket doesn't shrink, and has {{ $value | humanize1024 }}B.
          action: Look for the leader's failure in `blockraft bucket status`. Without one, write less, or give the leader a faster way to the bucket.

      - alert: BlockraftBucketLocalRoomLow
        expr: blockraft_bucket_local_bytes / blockraft_bucket_local_limit_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its room for blocks, and will soon refuse puts.
          action: Let the uploads catch up; `blockraft bucket status` shows the backlog and failures. Otherwise raise `local_bytes`.

      - alert: BlockraftBucketScrubLate
        expr: max by (job) (blockraft_bucket_scrub_age_seconds > 2 * blockraft_bucket_scrub_period_seconds)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A pack in the bucket wasn't checked for {{ $value | humanizeDuration }}.
          action: Look for the leader's failure in `blockraft bucket status`. Without one, raise or remove `bucket_scrub_bytes_per_second`, or lengthen `bucket_scrub_period_seconds`.

      - alert: BlockraftBucketPacksDamaged
        expr: max by (job) (blockraft_bucket_damaged_packs) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The bucket has {{ $value }} missing or damaged packs.
          action: Restore the objects, or put their blocks again; `blockraft scrub` names them. Turn off rules of the bucket that expire objects.

      - alert: BlockraftBucketCheckpointOld
        # For the default of `bucket_checkpoint_interval_seconds`, an hour.
        expr: >-
          max by (job) (blockraft_bucket_checkpoint_outdated) == 1
          and on (job) blockraft_bucket_phase{phase="attached"} == 1
          unless on (job) time() - blockraft_bucket_checkpoint_timestamp_seconds < 2 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The cluster has changed, and its bucket has no recent checkpoint.
          action: Run `blockraft bucket checkpoint`, and look for the leader's failure in `blockraft bucket status`.

      - alert: BlockraftBucketAwaitsAdoption
        expr: max by (job) (blockraft_bucket_awaits_adoption) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The bucket keeps all objects from before a forced recovery.
          action: Once the lost members are gone for certain, run `blockraft bucket adopt --accept-data-loss`.

      - alert: BlockraftSwarmTrouble
        expr: blockraft_swarm_troubles > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has trouble on the IPFS network.
          action: The node's web page names the cause. Check `swarm_bootstrap`, `swarm_allow` and the firewall.

      - alert: BlockraftSwarmFetchesFail
        expr: increase(blockraft_swarm_fetches_failed_total[1h]) > 0 and increase(blockraft_swarm_fetches_completed_total[1h]) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Fetches of node {{ $labels.instance }} fail, and none has completed for an hour.
          action: Read the reasons in `GET /pins?status=failed` or in the warnings `fetch_failed`, and order the pins again.

      - alert: BlockraftSwarmAnnouncementsLag
        # A round of announcements has 22 hours.
        expr: blockraft_swarm_announce_backlog > 0
        for: 22h
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} hasn't caught up with its announcements for 22 hours.
          action: Lower `swarm_announce_blocks`, or share fewer pins. Check that the node reaches peers of the DHT.
