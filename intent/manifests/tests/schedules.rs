//! CronJobs become schedules of the intent.

use crate::sample::{converted, documents, notes, refused};
use intent::{Overlap, Schedule};
use kernel::Span;

const SITE: &str = "apiVersion: apps/v1
kind: Deployment
metadata: { name: site }
spec:
  selector: { matchLabels: { app: site } }
  template:
    metadata: { labels: { app: site } }
    spec: { containers: [{ name: site, image: site:1, ports: [{ containerPort: 80 }] }] }";

fn cron_job(spec: &str) -> String {
    format!(
        "apiVersion: batch/v1
kind: CronJob
metadata: {{ name: backup }}
spec:
  {spec}
  jobTemplate:
    spec:
      template:
        metadata: {{ labels: {{ app: site }} }}
        spec: {{ restartPolicy: OnFailure, containers: [{{ name: backup, image: tools:1 }}] }}"
    )
}

#[test]
fn a_cron_job_becomes_a_schedule_beside_the_workloads() {
    let service = "apiVersion: v1
kind: Service
metadata: { name: site }
spec: { selector: { app: site }, ports: [{ port: 80 }] }";
    let settings = "schedule: 30 2 * * *
  timeZone: Europe/Rome
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 7";
    let application = converted(&documents(&[SITE, service, &cron_job(settings)]));
    let intent = &application.intent;
    assert_eq!((intent.workloads.len(), intent.schedules.len()), (1, 1), "{}", notes(&application));
    assert_eq!(intent.services[0].workloads, ["site"], "a job that does not run yet serves nothing");
    let Schedule { name, times, time_zone, workloads, overlap, start_within, keep_succeeded, keep_failed, suspended } =
        &intent.schedules[0];
    assert_eq!((name.as_str(), times.as_str(), time_zone.as_deref()), ("backup", "30 2 * * *", Some("Europe/Rome")));
    assert_eq!((*overlap, *start_within, *suspended), (Overlap::Forbid, Some(Span::secs(600)), false));
    assert_eq!((*keep_succeeded, *keep_failed, workloads[0].workload.name.as_str()), (7, 1, "backup"));
}

#[test]
fn a_cron_job_alone_is_an_application() {
    let application = converted(&cron_job("schedule: '@daily'"));
    assert_eq!((application.intent.workloads.len(), application.own_name.as_str()), (0, "backup"));
}

#[test]
fn invalid_times_are_refused() {
    assert!(refused(&cron_job("schedule: every night")).contains("five fields"));
    assert!(refused(&cron_job("schedule: '@daily'\n  timeZone: Rome")).contains("time zone 'Rome'"));
    assert!(refused(&cron_job("schedule: '@daily'\n  concurrencyPolicy: Never")).contains("Allow, Forbid or Replace"));
}
