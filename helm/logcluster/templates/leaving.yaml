{{- /* Nodes leave when there are fewer replicas or controllers than before. A rollback runs the jobs that were stored with the revision to which it returns,
       so logctl finds out which nodes leave. */}}
{{- $name := include "logcluster.name" . -}}
{{- $first := int (include "logcluster.firstController" .) -}}
{{- $leaving := list (printf "%d-%d" (int .Values.replicas) (sub $first 1)) (printf "%d-" (add $first .Values.controllers.replicas)) "--if-running" }}
{{- $drain := concat (list "logctl" "cluster" "drain" "--execute") $leaving }}
{{- /* The longest time that logctl accepts is an hour. */}}
{{- $timeout := min 3600 .Values.terminationGracePeriodSeconds }}
{{- $forget := concat (list "logctl" "cluster" "forget" "--execute" "--timeout" (toString $timeout)) $leaving }}

{{- /* An upgrade that keeps all nodes needs no cluster that runs. */}}
{{- $when := "pre-upgrade,pre-rollback" }}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $controllers := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-controller" $name) }}
{{- if and $nodes (ge (int .Values.replicas) (int $nodes.spec.replicas)) (or (not $controllers) (ge (int .Values.controllers.replicas) (int $controllers.spec.replicas))) }}
{{- $when = "pre-rollback" }}
{{- end }}
{{- $hasHooks := include "logcluster.hasHooks" . }}
{{- if $hasHooks }}
{{ include "logcluster.job" (dict "root" . "name" "drain" "when" $when "weight" "0" "command" $drain) }}
{{- end }}
{{- if not .Values.stopped }}
{{- /* The nodes that stay may restart in the same rollout. Each waits until the cluster no longer counts on those that left, so this is no hook: it would run after
       the rollout. It first moves partitions that came to the leaving nodes in the meantime. */}}
{{- $spec := include "logcluster.task" (dict "root" . "name" "forget" "command" $forget "before" (list (dict "name" "drain" "command" $drain))) }}
{{- $job := include "logcluster.uniqueJob" (list . "forget" $spec) }}
{{- if $hasHooks }}
---
{{- /* After an upgrade that failed, the job of the revision to which helm returns may still exist, and would not run again. Helm deletes it for a hook of the same name. */}}
{{ include "logcluster.job" (dict "root" . "name" $job "when" "pre-rollback" "weight" "1" "command" (list "logctl" "--version")) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-" $job)
  "annotations" (include "logcluster.timing" (dict "root" . "phase" "Sync" "weight" "0") | fromYaml)) | nindent 2 }}
spec:
  # Longer than any rollout: "helm upgrade --wait" also waits for this job, and fails if it no longer exists.
  ttlSecondsAfterFinished: 86400
  # After an upgrade that failed, the nodes may be wanted again, so this must not go on for long or begin again. The nodes get ten minutes for the last partitions.
  backoffLimit: 0
  activeDeadlineSeconds: {{ add 600 $timeout }}
  template:
    metadata: {{- include "logcluster.jobPodMetadata" (list . "forget") | nindent 6 }}
    spec: {{- $spec | nindent 6 }}
{{- end }}
