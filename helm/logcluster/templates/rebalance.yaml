{{- if (.Values.rebalance).schedule }}
{{- $command := list "logctl" "rebalance" "--threshold" (toString (int (.Values.rebalance.thresholdPercent | default 20))) "--throttle" (.Values.rebalance.throttle | default "50MB") "--execute" }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print (include "logcluster.name" .) "-rebalance")) | nindent 2 }}
spec:
  schedule: {{ quote .Values.rebalance.schedule }}
  suspend: {{ .Values.stopped }}
  concurrencyPolicy: Forbid
  # A run that was missed must not start hours later, in the busy part of the day.
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      # A new attempt resumes the reassignments of an interrupted one, and removes their throttle.
      backoffLimit: 2
      template:
        metadata: {{- include "logcluster.jobPodMetadata" (list . "rebalance") | nindent 10 }}
        spec: {{- include "logcluster.task" (dict "root" . "name" "rebalance" "command" $command) | nindent 10 }}
{{- end }}
