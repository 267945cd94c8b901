{{- /* "helm test" writes a record and reads it again, as an application would: through the service and an internal listener.
       Where that needs TLS or a login, it connects as the nodes do. */}}
{{- $bootstrap := include "logcluster.bootstrap" . }}
{{- range reverse .Values.listeners }}
{{- if and (eq .type "internal") (not (or .tls .authentication (include "logcluster.clientAnnotation" $))) }}
{{- $bootstrap = printf "%s.%s.svc:%v" (include "logcluster.name" $) $.Release.Namespace .port }}
{{- end }}
{{- end }}
{{- if include "logcluster.hasHooks" . }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
apiVersion: v1
kind: Pod
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print (include "logcluster.name" .) "-test")
  "labels" (dict "app.kubernetes.io/name" "logcluster-test") "annotations" (merge $hook (include "logcluster.clientAnnotation" . | fromYaml))) | nindent 2 }}
spec:
  {{- include "logcluster.task" (dict "root" . "name" "consume" "files" (include "logcluster.name" .)
    "before" (list
      (dict "name" "create" "command" (list "logctl" "--bootstrap" $bootstrap "topics" "create" "helm-test" "--if-absent"))
      (dict "name" "produce" "command" (list "logctl" "--bootstrap" $bootstrap "produce" "helm-test" "--partition" "0" "--file" "/etc/logcluster/topics.json" "--whole" "--report")))
    "command" (list "logctl" "--bootstrap" $bootstrap "consume" "helm-test" "--partition" "0" "--from" "-1" "--count" "1" "--follow" "--format" `record %o: %v\n`)) | nindent 2 }}
{{- end }}
