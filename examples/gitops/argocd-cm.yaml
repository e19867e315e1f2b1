# Argo CD's health check for every kind of onezone.dev. See docs/how-to/gitops.md.
#   kubectl -n argocd patch configmap argocd-cm --type merge --patch-file examples/gitops/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.onezone.dev_OneZone: &health |
    local status = obj.status or {}
    if status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the operator to observe the spec"}
    end

    local holds = {}
    for _, condition in ipairs(status.conditions or {}) do
      if condition.status == "True" then
        holds[condition.type] = condition
      end
    end

    local function health(word, condition)
      return {status = word, message = condition.reason .. ": " .. (condition.message or "")}
    end

    -- These wait for a person or for a date, which may take days.
    local suspends = {
      HandoverAwaited = true, ImportApproval = true, LeaderApproval = true,
      MaintenanceWindow = true, Paused = true, Preview = true,
    }

    if holds.Stalled then
      return health(holds.Stalled.reason == "Paused" and "Suspended" or "Degraded", holds.Stalled)
    end
    if holds.Reconciling and holds.Reconciling.reason == "ZoneUnavailable" then
      local zone, why = "OneZone " .. obj.spec.zoneRef.name, holds.Reconciling.message
      if why == zone .. " is hibernated" or why == zone .. " is paused" then
        return health("Suspended", holds.Reconciling)
      end
    end
    if holds.Reconciling then
      return health(suspends[holds.Reconciling.reason] and "Suspended" or "Progressing", holds.Reconciling)
    end
    if holds.Paused or holds.Hibernated then
      return health("Suspended", holds.Paused or holds.Hibernated)
    end
    if holds.Degraded then
      return health("Degraded", holds.Degraded)
    end
    -- A task or backup that an earlier operator finished has only Succeeded.
    if holds.Reconciled or holds.Succeeded then
      return health("Healthy", holds.Reconciled or holds.Succeeded)
    end
    return {status = "Progressing", message = "Waiting for the condition Reconciled"}
  resource.customizations.health.onezone.dev_OneZoneBackup: *health
  resource.customizations.health.onezone.dev_OneZoneTask: *health
  resource.customizations.health.onezone.dev_OneCluster: *health
  resource.customizations.health.onezone.dev_OneDatastore: *health
  resource.customizations.health.onezone.dev_OneGroup: *health
  resource.customizations.health.onezone.dev_OneHost: *health
  resource.customizations.health.onezone.dev_OneImage: *health
  resource.customizations.health.onezone.dev_OneNetwork: *health
  resource.customizations.health.onezone.dev_OneSecurityGroup: *health
  resource.customizations.health.onezone.dev_OneTemplate: *health
  resource.customizations.health.onezone.dev_OneUser: *health
  resource.customizations.health.onezone.dev_OneVDC: *health
  resource.customizations.health.onezone.dev_OneVM: *health
