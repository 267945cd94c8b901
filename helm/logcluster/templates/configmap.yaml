apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "logcluster.name" . }}
  labels: {{- include "logcluster.labels" . | nindent 4 }}
data:
  {{- include "logcluster.files" . | nindent 2 }}
  topics.json: {{ concat .Values.topics .Values.groups | default list | toJson | quote }}
  {{- $users := list }}
  {{- range .Values.users }}
  {{- $password := ternary (dict) (dict "passwordFile" (print "/etc/logcluster-users/" .name)) (not (not .external)) }}
  {{- $users = append $users (merge $password (dict "name" .name "acls" (.acls | default list))) }}
  {{- end }}
  users.json: {{ toJson $users | quote }}
