{{- $name := include "logcluster.name" . -}}
{{- $first := int (include "logcluster.firstController" .) -}}
{{- /* Before any change: a wrong configuration stops here, and the nodes keep the old one. Helm keeps a refused revision, so a rollback is checked, too. */}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-next")
  "annotations" (include "logcluster.timing" (dict "root" . "when" "pre-install,pre-upgrade,pre-rollback" "weight" "-10") | fromYaml)) | nindent 2 }}
data:
  {{- include "logcluster.files" . | nindent 2 }}
---
{{ include "logcluster.job" (dict "root" . "name" "check-config" "when" "pre-install,pre-upgrade,pre-rollback" "phase" "Sync" "weight" "-5" "files" (printf "%s-next" $name)
  "command" (list "logcluster" "config" (printf "/etc/logcluster/%s-0.properties" $name))) }}
{{- if .Values.controllers.replicas }}
---
{{ include "logcluster.job" (dict "root" . "name" "check-controllers" "when" "pre-install,pre-upgrade,pre-rollback" "phase" "Sync" "weight" "-4" "files" (printf "%s-next" $name)
  "command" (list "logcluster" "config" (printf "/etc/logcluster/%s-controller-%d.properties" $name $first))) }}
{{- end }}
{{- if and (or .Values.topics .Values.groups) (not .Values.stopped) }}
---
{{ include "logcluster.job" (dict "root" . "name" "topics" "when" "post-install,post-upgrade" "phase" "PostSync" "retries" 6 "weight" "5" "files" $name
  "command" (list "logctl" "topics" "apply" "/etc/logcluster/topics.json" "--wait" "2m" "--execute")) }}
{{- end }}
{{- if and .Values.users (not .Values.stopped) }}
---
{{ include "logcluster.job" (dict "root" . "name" "users" "when" "post-install,post-upgrade,post-rollback" "phase" "PostSync" "retries" 6 "weight" "4" "files" $name "users" .Values.users
  "command" (list "logctl" "users" "apply" "/etc/logcluster/users.json" "--wait" "2m")) }}
{{- end }}
