"""Plans spec.bootstrap.import, which creates a zone from an existing OpenNebula's database.

A Job performs a dry run, a user approves its digest with an annotation, and then the zone starts as
from a backup. Nothing is stored: each reconciliation derives the phase from the Job and the
annotation. Until the approval, a zone has neither Secrets nor volumes.
"""

from onezone_operator import naming
from onezone_operator.models.bootstrap import (
    ImportFinding,
    ImportSource,
    ImportStatus,
    ObjectCount,
)
from onezone_operator.models.import_report import ImportReport, parse_import_report
from onezone_operator.models.observed import ObservedJob, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.objects.configuration import choose_config
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.steps import CreateObject, Step, Wait
from onezone_operator.resources.children import Shape, build_children
from onezone_operator.resources.importing import build_dry_run_job, dry_run_name
from onezone_operator.resources.policies import POLICY


def pending_import(zone: OneZone, observed: ObservedZone) -> ImportSource | None:
    """Return spec.bootstrap.import, or None if it is unset or the zone already has a database."""
    return None if is_bootstrapped(zone, observed) else zone.pending_import


def approved_digest(zone: OneZone, observed: ObservedZone) -> str:
    """Return a pending import's digest if its dry run has passed and is approved, or else ""."""
    if (source := pending_import(zone, observed)) is None:
        return ""
    report = _report(_job(zone, source, observed))
    if report is None or report.status != "ready":
        return ""
    approval = zone.metadata.annotations.get(naming.APPROVE_IMPORT_ANNOTATION)
    return report.digest if approval == report.digest else ""


def plan_import(zone: OneZone, observed: ObservedZone, shape: Shape) -> Step | None:
    """Plan an import's dry run, after the objects that it needs. Return None if none is pending."""
    if (dry_run := plan_dry_run(zone, observed)) is None:
        return None
    kinds = {"ServiceAccount", "ConfigMap", POLICY}
    needed = (child for child in build_children(zone, shape) if child["kind"] in kinds)
    return plan_drift(zone, observed, needed) or dry_run


def plan_dry_run(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return the step that creates the dry run's Job, or a ``Wait`` until the import may start.

    The wait is for usable Secrets, the Job's result, or the user's correction or approval. Return
    None once the import is approved, or if none is pending.
    """
    if (source := pending_import(zone, observed)) is None:
        return None
    if observed.import_problem:
        return Wait("ImportSecretUnusable", observed.import_problem, is_trouble=True)
    if (job := _job(zone, source, observed)) is None:
        return CreateObject(build_dry_run_job(zone, source), "the dry run of the import")
    if (report := _report(job)) is None:
        trouble = f": {job.trouble}" if job.trouble else ""
        text = f"Waiting for the dry run of the import, Job {job.name}{trouble}"
        return Wait("ImportChecking", text, is_trouble=bool(trouble))
    return None if approved_digest(zone, observed) else _wait_for_user(zone, job, report)


def plan_import_progress(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return a ``Wait`` that says why the first server's import failed, or None if it has not.

    The kubelet keeps retrying the import.
    """
    source = pending_import(zone, observed)
    seed = observed.pod(naming.server_name(zone.name, 0))
    if source is None or seed is None or seed.import_failure is None:
        return None
    report = parse_import_report(seed.import_failure, fallback="it was killed")
    cause = report.error or "the source has changed since the dry run"
    advice = _repeat(zone, dry_run_name(zone, source))
    text = f"{seed.name} could not import: {cause}. {advice}"
    return Wait("ImportFailed", text, is_trouble=True, is_slow=True)


def build_import_status(zone: OneZone, observed: ObservedZone) -> ImportStatus | None:
    """Build ``status.import``, or return None if the spec has no import.

    It has the phase and the dry run's result, which is kept after the import.
    """
    if zone.spec.bootstrap is None or zone.spec.bootstrap.import_ is None:
        return None
    if (source := pending_import(zone, observed)) is None:
        last = zone.status.import_ or ImportStatus(phase="Imported")
        return last.model_copy(update={"phase": "Imported"})
    zone, refusal = choose_config(zone, observed)
    job = None if refusal and zone.oned_conf is None else _job(zone, source, observed)
    if job is None or (report := _report(job)) is None:
        return ImportStatus(phase="Checking", job=job.name if job else None)
    ready = "Importing" if approved_digest(zone, observed) else "AwaitingApproval"
    return ImportStatus.model_validate(
        {
            "phase": {"ready": ready, "refused": "Refused"}.get(report.status, "Failed"),
            "job": job.name,
            "digest": report.digest or None,
            "version": report.version or None,
            "objects": [ObjectCount(kind=kind, count=n) for kind, n in report.objects.items()],
            "findings": [
                ImportFinding(
                    severity=finding.severity,
                    object=finding.subject,
                    problem=finding.problem,
                    action=finding.action,
                )
                for finding in report.findings
            ],
            "omitted": report.omitted,
        }
    )


def _wait_for_user(zone: OneZone, job: ObservedJob, report: ImportReport) -> Wait:
    """Return the ``Wait`` that tells the user how to approve or repeat a finished dry run."""
    findings = f"status.import and 'kubectl -n {zone.namespace} logs job/{job.name}'"
    if report.status == "ready":
        text = (
            f"The dry run passed: see {findings}. To import, run 'kubectl -n {zone.namespace}"
            f" annotate --overwrite onezone {zone.name}"
            f" {naming.APPROVE_IMPORT_ANNOTATION}={report.digest}'"
        )
        return Wait("ImportApproval", text, is_slow=True)
    if report.status == "refused":
        text = f"The dry run refuses the import: see {findings}. {_repeat(zone, job.name)}"
        return Wait("ImportRefused", text, is_trouble=True, is_slow=True)
    text = f"The dry run failed: {report.error}. {_repeat(zone, job.name)}"
    return Wait("ImportFailed", text, is_trouble=True, is_slow=True)


def _repeat(zone: OneZone, job: str) -> str:
    """Return the sentence that tells the user how to repeat the dry run."""
    return f"To repeat the dry run, run 'kubectl -n {zone.namespace} delete job {job}'"


def _job(zone: OneZone, source: ImportSource, observed: ObservedZone) -> ObservedJob | None:
    """Return the dry run's Job for this source, or None if it does not exist."""
    return observed.job(dry_run_name(zone, source), backup="")


def _report(job: ObservedJob | None) -> ImportReport | None:
    """Return the parsed result of the dry run's Job, or None if it is missing or still running."""
    if job is None or job.state == "Running":
        return None
    return parse_import_report(job.outcome, fallback=job.reason or "its pod was deleted")
