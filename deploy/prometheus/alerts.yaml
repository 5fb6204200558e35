# Alerts for Prometheus. Each one names the command that shows the cause.
groups:
  - name: tombolo
    rules:
      - alert: TomboloDown
        expr: up{job="tombolo"} == 0
        for: 2m
        annotations: { summary: "{{ $labels.instance }} does not respond: run `tombolo doctor` there" }
      - alert: TomboloWarning
        expr: tombolo_warning{kind!~"draining|intents|library|members|partners"} == 1
        for: 5m
        annotations: { summary: "A node has a problem ({{ $labels.kind }}): run `tombolo doctor` there" }
      - alert: TomboloServerLost
        expr: tombolo_lost_servers > 0
        for: 5m
        annotations: { summary: "Servers are not connected: `tombolo doctor` on {{ $labels.instance }} names them" }
      - alert: TomboloLibraryFull
        expr: tombolo_warning{kind="library"} == 1
        for: 5m
        annotations: { summary: "The library of {{ $labels.instance }} is running out of room: run `tombolo doctor` there" }
      - alert: TomboloCertificateEnds
        expr: tombolo_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        annotations: { summary: "A node's certificate ends within a week: start an issuer of its domain" }
      - alert: TomboloRestarts
        expr: changes(process_start_time_seconds{job="tombolo"}[15m]) > 2
        annotations: { summary: "A daemon restarts again and again: read its log" }
      - alert: TomboloNoCapacity
        expr: tombolo_capacity_cpu_cores{state="free"} / ignoring(state) sum without (state) (tombolo_capacity_cpu_cores) < 0.2
        for: 15m
        annotations: { summary: "Less than a fifth of the offered cores is free: `tombolo contracts` lists the users" }
      - alert: TomboloIntentWaits
        expr: tombolo_intent_waiting_seconds > 300
        annotations: { summary: "An intent has waited for five minutes: `tombolo explain INTENT` says why" }
      - alert: TomboloContractLost
        expr: increase(tombolo_contracts_ended_total{state="Lost"}[10m]) > 0
        annotations: { summary: "The other party of a contract stopped responding: `tombolo contracts --state lost`" }
      - alert: TomboloRefusals
        expr: rate(tombolo_requests_total{outcome=~"ClockSkew|Storage"}[5m]) > 0
        for: 5m
        annotations: { summary: "A node refuses requests ({{ $labels.outcome }}): run `tombolo doctor` there" }
      - alert: TomboloQuota
        expr: rate(tombolo_requests_total{outcome="QuotaExceeded"}[5m]) > 0
        for: 5m
        annotations: { summary: "A partner wants more than its quota: `tombolo zone list` shows it" }
      - alert: TomboloSlowAnswers
        expr: histogram_quantile(0.99, sum by (le, kind) (rate(tombolo_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        annotations: { summary: "A node needs more than half a second for {{ $labels.kind }}" }
      - alert: TomboloQueue
        expr: tombolo_agent_queue_length > 1000
        for: 1m
        annotations: { summary: "A node is overloaded: offer less there, or use a faster CPU" }
      - alert: TomboloTablesBehind
        expr: tombolo_ledger_unapplied_batches > 0
        for: 5m
        annotations: { summary: "The tables lack changes of the ledger: stop the node, and run `tombolo repair`" }
      - alert: TomboloPartnerLost
        expr: tombolo_partner_connected == 0
        for: 5m
        annotations: { summary: "Partner {{ $labels.partner }} is not connected: `tombolo partner ping {{ $labels.partner }}`" }
