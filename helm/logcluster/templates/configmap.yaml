apiVersion: v1
kind: ConfigMap
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (include "logcluster.name" .)) | nindent 2 }}
data:
  {{- include "logcluster.files" . | nindent 2 }}
  topics.json: {{ concat .Values.topics .Values.groups | default list | include "logcluster.exactJson" | quote }}
  {{- $users := list }}
  {{- range .Values.users }}
  {{- $password := ternary (dict) (dict "passwordFile" (print "/etc/logcluster-users/" .name)) (not (not .external)) }}
  {{- $users = append $users (merge $password (dict "name" .name "acls" (.acls | default list))) }}
  {{- end }}
  users.json: {{ toJson $users | quote }}
