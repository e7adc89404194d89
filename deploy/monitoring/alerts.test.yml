# Run with `promtool test rules alerts.test.yml`. Each job is a cluster; those without an expected alert are the controls.
rule_files: [alerts.yml]
evaluation_interval: 5m
tests:
  - interval: 5m
    input_series:
      - { series: 'blockraft_blocks{job="never", instance="a"}', values: 5+0x450 }
      - { series: 'blockraft_blocks{job="empty", instance="a"}', values: 0+0x450 }
      - { series: 'blockraft_blocks{job="saved", instance="a"}', values: 5+0x450 }
      - { series: 'blockraft_backup_timestamp_seconds{job="saved", instance="b"}', values: 0+300x450 }
    promql_expr_test:
      # These clusters have no series `up`, so BlockraftAllNodesDown always fires.
      - expr: &firing 'count by (alertname, job) (ALERTS{alertstate="firing", alertname!="BlockraftAllNodesDown"})'
        eval_time: 35h
        exp_samples: []
      - expr: *firing
        eval_time: 37h
        exp_samples: [{ labels: '{alertname="BlockraftNeverBackedUp", job="never"}', value: 1 }]

  - interval: 5m
    input_series:
      - { series: 'blockraft_blocks{job="fell", instance="a"}', values: 1000 1000 700+0x20 }
      - { series: 'blockraft_blocks{job="emptied", instance="a"}', values: 1000 1000 0+0x20 }
      - { series: 'blockraft_blocks{job="slight", instance="a"}', values: 1000 1000 850+0x20 }
      - { series: 'blockraft_blocks{job="tiny", instance="a"}', values: 50 50 0+0x20 }
      - { series: 'blockraft_blocks{job="replaced", instance="a"}', values: 1000 1000 0+0x20 }
      - { series: 'blockraft_blocks{job="replaced", instance="b"}', values: 1000+0x22 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="BlockraftBlocksFell", job="fell"}', value: 1 }
          - { labels: '{alertname="BlockraftBlocksFell", job="emptied"}', value: 1 }
      - { expr: *firing, eval_time: 90m, exp_samples: [] }

  - interval: 5m
    input_series:
      - { series: 'up{job="blockraft", instance="a"}', values: 0 0 0 0 0 }
      - { series: 'up{job="blockraft", instance="b"}', values: 1 1 1 0 0 }
    promql_expr_test:
      - { expr: &down 'count(ALERTS{alertstate="firing", alertname="BlockraftAllNodesDown"})', eval_time: 10m, exp_samples: [] }
      - { expr: *down, eval_time: 20m, exp_samples: [{ labels: '{}', value: 1 }] }

  # Service discovery removes the targets of deleted pods.
  - interval: 5m
    input_series:
      - { series: 'up{job="blockraft", instance="a"}', values: 1 stale }
      - { series: 'up{job="blockraft", instance="b"}', values: 1 1 1 stale }
    promql_expr_test:
      - { expr: *down, eval_time: 10m, exp_samples: [] }
      - { expr: *down, eval_time: 20m, exp_samples: [{ labels: '{}', value: 1 }] }

  - interval: 5m
    input_series:
      - { series: 'blockraft_bucket_scrub_age_seconds{job="late"}', values: 2100+0x20 }
      - { series: 'blockraft_bucket_scrub_period_seconds{job="late"}', values: 1000+0x20 }
      - { series: 'blockraft_bucket_scrub_age_seconds{job="busy"}', values: 1500+0x20 }
      - { series: 'blockraft_bucket_scrub_period_seconds{job="busy"}', values: 1000+0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 90m
        exp_samples: [{ labels: '{alertname="BlockraftBucketScrubLate", job="late"}', value: 1 }]

  - interval: 5m
    input_series:
      - { series: 'blockraft_bucket_phase{job="stuck", phase="attached"}', values: 1+0x50 }
      - { series: 'blockraft_bucket_checkpoint_outdated{job="stuck"}', values: 1+0x50 }
      - { series: 'blockraft_bucket_checkpoint_timestamp_seconds{job="stuck"}', values: 2592000+0x50 }
      - { series: 'blockraft_bucket_phase{job="saving", phase="attached"}', values: 1+0x50 }
      - { series: 'blockraft_bucket_checkpoint_outdated{job="saving"}', values: 1+0x50 }
      - { series: 'blockraft_bucket_checkpoint_timestamp_seconds{job="saving"}', values: 2592000+1x50 }
      - { series: 'blockraft_bucket_checkpoint_timestamp_seconds{job="punctual"}', values: 5+300x50 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4h
        exp_samples:
          - { labels: '{alertname="BlockraftBucketCheckpointOld", job="stuck"}', value: 1 }
          - { labels: '{alertname="BlockraftBucketTimeInFuture", job="stuck"}', value: 1 }
          - { labels: '{alertname="BlockraftBucketTimeInFuture", job="saving"}', value: 1 }

  - interval: 5m
    input_series:
      - { series: 'blockraft_cluster_health{job="lasting", verdict="degraded"}', values: 1+0x6 }
      - { series: 'blockraft_cluster_health{job="restarted", verdict="degraded"}', values: 0 0 0 1 1 0 0 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="BlockraftClusterDegraded", job="lasting"}', value: 1 }]

  - interval: 5m
    input_series:
      - { series: 'blockraft_pin_expiry_paused{job="paused"}', values: 1+0x20 }
      - { series: 'blockraft_pin_expiry_paused{job="resumed"}', values: 1 1 0+0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 90m
        exp_samples: [{ labels: '{alertname="BlockraftPinExpiryPaused", job="paused"}', value: 1 }]
