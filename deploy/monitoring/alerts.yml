# Prometheus alerting rules. List this file under `rule_files`, and scrape `/metrics` on every node as the job `blockraft`.
# docs/reference/events.md and docs/operate/recovery.md explain the causes and fixes in more detail.
groups:
  - name: blockraft
    rules:
      - alert: BlockraftNodeDown
        expr: up{job="blockraft"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} is not responding.
          action: Restart the node; it catches up automatically. If its disk is lost, replace the member.

      - alert: BlockraftAllNodesDown
        expr: max by (job) (up{job="blockraft"}) == 0 or absent(up{job="blockraft"})
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node is responding.
          action: Start the members. If `blockraft status` can reach them, check that Prometheus has targets in the job `blockraft`, a valid token and network access.

      - alert: BlockraftNoLeader
        expr: max by (job) (blockraft_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and can't accept writes.
          action: Run `blockraft status`, which names the missing members and the next step.

      - alert: BlockraftClusterDegraded
        expr: max by (job) (blockraft_cluster_health{verdict="degraded"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The cluster has a quorum, but needs attention.
          action: Run `blockraft status`, and follow the next step that it prints.

      - alert: BlockraftMemberUnreachable
        expr: blockraft_peer_connected == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has no connection to member {{ $labels.member }}.
          action: Start that member if it is down. Otherwise check that it listens on the address in `blockraft members list`, and that the firewall allows UDP.

      - alert: BlockraftNoVoterToSpare
        expr: blockraft_voter_to_spare == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: If one more voter fails, writes will pause until a member catches up.
          action: Start members that are down, and don't stop any others. `blockraft members list` shows replication lag, and `blockraft status` shows full disks.

      - alert: BlockraftMemberFarBehind
        expr: blockraft_member_lag_bytes > 268435456 or blockraft_member_lag_entries > 10000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} is lagging far behind the leader.
          action: Check that member's disk and network. After a long outage, allow time for it to catch up.

      - alert: BlockraftCatchUpStuck
        expr: blockraft_snapshot_imported_blocks <= blockraft_snapshot_imported_blocks offset 10m
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The snapshot transfer to node {{ $labels.instance }} has stalled.
          action: Run `blockraft status` to find full disks and members with missing blocks.

      - alert: BlockraftDiskFull
        expr: blockraft_store_state{state="full"} == 1
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} is rejecting puts because its disk is full.
          action: Delete blocks or enlarge the disk. If the log shows `too_many_files_open`, raise the limit on open files instead.

      - alert: BlockraftDiskFullSoon
        expr: predict_linear(blockraft_disk_free_bytes[6h], 3 * 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.instance }} will be full within three days.
          action: Enlarge the disk, or remove unneeded pins and run garbage collection with `blockraft gc --remove`.

      - alert: BlockraftDiskFailing
        expr: blockraft_store_state{state=~"stalled|failed"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Disk writes on node {{ $labels.instance }} are stalled or failing.
          action: Check the disk, then restart the node. Replace the member if the disk is failing.

      - alert: BlockraftLogWritesStall
        expr: increase(blockraft_log_write_stalls_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Raft log writes on node {{ $labels.instance }} are taking longer than an election timeout.
          action: Check the disk, and look for other processes that write to it.

      - alert: BlockraftManyElections
        expr: max by (job) (changes(blockraft_term[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: The cluster is holding frequent leader elections.
          action: Look for members with slow disks or network problems. Each node logs why it stopped following the leader.

      - alert: BlockraftLogEndLost
        expr: blockraft_log_end_lost == 1
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} lost the tail of its Raft log and is not voting.
          action: Keep the other members running until the node has recovered its log. Find out why the disk lost synced data.

      - alert: BlockraftRepairsWait
        # A failed bucket read falls back to the other members, and counts as a repair while it waits.
        expr: min_over_time(blockraft_repairs[30m]) > 0 unless increase(blockraft_bucket_failed_reads_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Damaged or missing blocks on node {{ $labels.instance }} are still waiting for repair.
          action: Start members that are down so that they can supply the blocks. Check the node's disk.

      - alert: BlockraftBlocksDamaged
        # The second condition catches damage that was found before the first scrape.
        expr: >-
          increase(blockraft_blocks_damaged_total[1h]) > 0
          or (blockraft_blocks_damaged_total > 0 unless blockraft_blocks_damaged_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} found damaged or missing blocks on its disk.
          action: The node repairs the blocks automatically. Check the disk, and replace the member if the disk is failing.

      - alert: BlockraftBlocksUnrepairable
        expr: blockraft_blocks_unrepairable > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} can't obtain an intact copy of {{ $value }} blocks.
          action: Start members that are down, and free space if a disk is full. Otherwise list the blocks with `blockraft scrub` and store them again.

      - alert: BlockraftCatalogSuspect
        expr: max by (job) (blockraft_catalog_suspect) == 1
        labels: { severity: critical }
        annotations:
          summary: Garbage collection is suspended because the members' catalogs differ or have wrong counts.
          action: Run `blockraft status` to see which member is affected and how to fix it.

      - alert: BlockraftCatalogNotCompared
        expr: max by (job) (blockraft_catalog_uncompared_members) > 0
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: The catalogs of {{ $value }} members couldn't be compared.
          action: Start members that are down, then run `blockraft scrub`.

      - alert: BlockraftCatalogUnderflow
        expr: increase(blockraft_catalog_underflows_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A counter in the catalog of node {{ $labels.instance }} underflowed.
          action: Run `blockraft scrub --holds`.

      - alert: BlockraftScrubOverdue
        expr: time() - blockraft_scrub_last_pass_timestamp_seconds > 2 * (blockraft_scrub_period_seconds > 0)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The last full scrub of node {{ $labels.instance }} finished {{ $value | humanizeDuration }} ago.
          action: Raise `scrub_bytes_per_second` or `scrub_period_seconds`. Look for `scrub_interrupted` in the node's log.

      - alert: BlockraftCertificateEnds
        expr: blockraft_certificate_end_timestamp_seconds{owner="node"} - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          action: Renew it with `blockraft members renew`.

      - alert: BlockraftHttpsCertificateEnds
        expr: blockraft_certificate_end_timestamp_seconds{owner="https"} - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The HTTPS certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          action: Replace the `http_certificate` and `http_key` files. You don't need to restart the node.

      - alert: BlockraftHttpInsecure
        expr: blockraft_http_insecure == 1
        labels: { severity: warning }
        annotations:
          summary: Anyone who can reach node {{ $labels.instance }} over HTTP can read, write and delete data.
          action: Set up TLS and tokens, and remove `http_insecure` from blockraft.toml.

      - alert: BlockraftHttpOverloaded
        expr: rate(blockraft_http_overloads_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} keeps rejecting HTTP requests with status 429.
          action: Spread the clients over more nodes, reduce their concurrency, or raise `transfer_memory_bytes`.

      - alert: BlockraftTransferMemoryFull
        expr: blockraft_transfer_memory_used_bytes / blockraft_transfer_memory_limit_bytes > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Transfers on node {{ $labels.instance }} keep using almost all of their memory budget.
          action: Raise `transfer_memory_bytes`, or spread the clients over more nodes.

      - alert: BlockraftAuthorityEnds
        expr: min by (job) (blockraft_certificate_end_timestamp_seconds{owner="authority"}) - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: The cluster's CA certificate expires in {{ $value | humanizeDuration }}.
          action: Rotate the CA with `blockraft authority renew`.

      - alert: BlockraftBackupOld
        expr: time() - max by (job) (blockraft_backup_timestamp_seconds) > 36 * 3600
        labels: { severity: warning }
        annotations:
          summary: The last backup is {{ $value | humanizeDuration }} old.
          action: Check `journalctl -u blockraft-backup` for errors, then run `blockraft backup create`.

      - alert: BlockraftNeverBackedUp
        expr: max by (job) (blockraft_blocks) > 0 unless on (job) blockraft_backup_timestamp_seconds
        for: 36h
        labels: { severity: warning }
        annotations:
          summary: The cluster stores data but has never been backed up.
          action: Run `blockraft backup create`, and schedule a nightly backup.

      - alert: BlockraftPinExpiryPaused
        expr: max by (job) (blockraft_pin_expiry_paused) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Pin expiry is paused, so overdue pins keep their content and quota.
          action: >-
            List them with `blockraft pin ls --overdue`, renew them with `blockraft pin expire 30d --overdue`, then run
            `blockraft config set pin_expiry_paused false`.

      - alert: BlockraftBlocksFell
        # The maximum over the members ignores a member that starts empty.
        expr: >-
          max by (job) (max_over_time(blockraft_blocks[1h])) - max by (job) (blockraft_blocks) > 100
          and max by (job) (blockraft_blocks) < 0.8 * max by (job) (max_over_time(blockraft_blocks[1h]))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The block count dropped by {{ $value }}, more than 20%, within the last hour.
          action: Search all members' logs for `audited`. If the deletion was a mistake, suspend `blockraft backup prune` and restore the affected roots.

      - alert: BlockraftBucketTrouble
        expr: blockraft_bucket_trouble == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Bucket operations are failing on node {{ $labels.instance }}.
          action: Run `blockraft bucket status` to see the error. Check the S3 server and the node's credentials.

      - alert: BlockraftBucketReadsFail
        expr: rate(blockraft_bucket_failed_reads_total[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} can't read evicted blocks from the bucket.
          action: Run `blockraft bucket status` to see errors and damaged packs.

      - alert: BlockraftBucketBacklogStays
        # Steady writes always leave a backlog, but it falls with each pack.
        expr: >-
          max by (job) (min_over_time(blockraft_bucket_backlog_bytes[15m])
          >= max_over_time(blockraft_bucket_backlog_bytes[15m] offset 15m)) > 0
          and on (job) blockraft_bucket_phase{phase="attached"} == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The bucket upload backlog is {{ $value | humanize1024 }}B and is not shrinking.
          action: Check `blockraft bucket status` for an error on the leader. If there is none, reduce the write rate or increase the leader's bandwidth to the bucket.

      - alert: BlockraftBucketLocalRoomLow
        expr: blockraft_bucket_local_bytes / blockraft_bucket_local_limit_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} is using {{ $value | humanizePercentage }} of its local block capacity and will soon reject puts.
          action: Wait for uploads to catch up, or raise `local_bytes`. `blockraft bucket status` shows the backlog and any errors.

      - alert: BlockraftBucketScrubLate
        expr: max by (job) (blockraft_bucket_scrub_age_seconds > 2 * blockraft_bucket_scrub_period_seconds)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A pack in the bucket hasn't been verified for {{ $value | humanizeDuration }}.
          action: Check `blockraft bucket status` for an error on the leader. If there is none, raise or unset `bucket_scrub_bytes_per_second`, or raise `bucket_scrub_period_seconds`.

      - alert: BlockraftBucketPacksDamaged
        expr: max by (job) (blockraft_bucket_damaged_packs) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The bucket has {{ $value }} missing or damaged packs.
          action: Restore the objects, or list their blocks with `blockraft scrub` and store them again. Disable any bucket lifecycle rule that expires objects.

      - alert: BlockraftBucketCheckpointOld
        # Assumes the default `bucket_checkpoint_interval_seconds` of one hour. A timestamp in the future counts as recent
        # only while it keeps changing.
        expr: >-
          max by (job) (blockraft_bucket_checkpoint_outdated) == 1
          and on (job) blockraft_bucket_phase{phase="attached"} == 1
          unless on (job) abs(time() - blockraft_bucket_checkpoint_timestamp_seconds) < 2 * 3600
          unless on (job) changes(blockraft_bucket_checkpoint_timestamp_seconds[2h]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The cluster's data has changed, but the bucket has no recent checkpoint.
          action: Run `blockraft bucket checkpoint`, and check `blockraft bucket status` for an error on the leader.

      - alert: BlockraftBucketTimeInFuture
        expr: max by (job) (blockraft_bucket_point_timestamp_seconds or blockraft_bucket_checkpoint_timestamp_seconds) - time() > 300
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The newest state in the bucket is dated {{ $value | humanizeDuration }} in the future.
          action: Correct the members' clocks. Until that time has passed, select restore points by id instead of by time.

      - alert: BlockraftBucketAwaitsAdoption
        expr: max by (job) (blockraft_bucket_awaits_adoption) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The bucket is retaining all objects from before a forced recovery.
          action: When you are sure that the lost members won't return, run `blockraft bucket adopt --accept-data-loss`.

      - alert: BlockraftSwarmTrouble
        expr: blockraft_swarm_troubles > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} reports a problem with the IPFS network.
          action: Open the node's console to see the cause. Check `swarm_bootstrap`, `swarm_allow` and the firewall.

      - alert: BlockraftSwarmFetchesFail
        expr: increase(blockraft_swarm_fetches_failed_total[1h]) > 0 and increase(blockraft_swarm_fetches_completed_total[1h]) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Fetches on node {{ $labels.instance }} are failing, and none has succeeded for an hour.
          action: Find the cause in `GET /pins?status=failed` or in the `fetch_failed` log events, then send the pin requests again.

      - alert: BlockraftSwarmAnnouncementsLag
        # A round of announcements lasts 22 hours.
        expr: blockraft_swarm_announce_backlog > 0
        for: 22h
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has had a backlog of DHT announcements for 22 hours.
          action: Lower `swarm_announce_blocks` or share fewer pins. Check that the node can reach DHT peers.
