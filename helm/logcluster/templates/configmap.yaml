apiVersion: v1
kind: ConfigMap
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (include "logcluster.name" .)) | nindent 2 }}
data:
  {{- include "logcluster.files" . | nindent 2 }}
  topics.json: {{ concat .Values.topics .Values.groups | default list | include "logcluster.exactJson" | quote }}
  {{- $users := list }}
  {{- range .Values.users }}
  {{- $password := ternary (dict) (dict "passwordFile" (print "/etc/logcluster-users/" .name)) (not (not .external)) }}
  {{- $acls := .acls | default list }}
  {{- /* Consumer alerts require the topic and group series. Where resources without ACLs are open, these ACLs would close them all. */}}
  {{- if and (eq .name (toString $.Values.metrics.user)) (include "logcluster.deniesByDefault" $) }}
  {{- range list "topic/*" "group/*" }}{{ $acls = append $acls (dict "resource" . "operations" (list "describe")) }}{{ end }}
  {{- end }}
  {{- $users = append $users (merge $password (dict "name" .name "acls" $acls)) }}
  {{- end }}
  users.json: {{ toJson $users | quote }}
