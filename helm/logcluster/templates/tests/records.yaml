{{- /* "helm test" writes a record and reads it again, as an application would: through the service and an internal listener.
       Where that needs TLS or a login, it connects as the nodes do. */}}
{{- $bootstrap := include "logcluster.bootstrap" . }}
{{- range reverse .Values.listeners }}
{{- if and (eq .type "internal") (not (or .tls .authentication (include "logcluster.clientAnnotation" $))) }}
{{- $bootstrap = printf "%s.%s.svc:%v" (include "logcluster.name" $) $.Release.Namespace .port }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "logcluster.name" . }}-test
  labels:
    app.kubernetes.io/name: logcluster-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    {{- include "logcluster.clientAnnotation" . | nindent 4 }}
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "logcluster.task" (dict "root" . "name" "consume" "files" (include "logcluster.name" .)
    "before" (list
      (dict "name" "create" "command" (list "logctl" "--bootstrap" $bootstrap "topics" "create" "helm-test" "--if-absent"))
      (dict "name" "produce" "command" (list "logctl" "--bootstrap" $bootstrap "produce" "helm-test" "--partition" "0" "--file" "/etc/logcluster/topics.json" "--whole" "--report")))
    "command" (list "logctl" "--bootstrap" $bootstrap "consume" "helm-test" "--partition" "0" "--from" "-1" "--count" "1" "--follow" "--format" `record %o: %v\n`)) | nindent 2 }}
