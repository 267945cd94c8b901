{{/* The spec of a pod that runs a program until it ends: (dict "root" $ "name" "..." "command" (list ...) "files" "CONFIGMAP"). "before" is a list of {name, command} that run first. The pod gets the passwords of "users", and the volume of a "claim". */}}
{{- define "logcluster.task" -}}
restartPolicy: Never
{{- /* A job before a change cannot count on the account that this change creates. */}}
{{- if not (and .root.Values.serviceAccount.create (hasPrefix "pre-" (.when | default ""))) }}
serviceAccountName: {{ include "logcluster.serviceAccount" .root | toYaml }}
{{- end }}
{{ include "logcluster.placement" .root }}
{{- with .before }}
initContainers:
  {{- range . }}
  - {{- include "logcluster.program" (dict "root" $.root "name" .name "command" .command "files" $.files) | nindent 4 }}
  {{- end }}
{{- end }}
containers:
  - {{- include "logcluster.program" . | nindent 4 }}
volumes:
  {{- include "logcluster.tlsVolume" .root | nindent 2 }}
  {{- with .root.Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with .claim }}
  - {name: data, persistentVolumeClaim: {claimName: {{ toYaml . }}}}
  {{- end }}
  {{- with .files }}
  - {name: files, configMap: {name: {{ toYaml . }}}}
  {{- end }}
  {{- with .users }}
  - name: users
    projected:
      sources:
        {{- range . }}
        {{- if not .external }}
        - secret: {name: {{ include "logcluster.userSecret" (list $.root .) | toYaml }}, items: [{key: password, path: {{ quote .name }}}]}
        {{- end }}
        {{- end }}
  {{- end }}
{{- end }}

{{- define "logcluster.program" -}}
name: {{ .name }}
image: {{ .image | default (include "logcluster.image" .root) | toYaml }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
command: {{- toYaml .command | nindent 2 }}
env: {{- include "logcluster.env" .root | nindent 2 }}
  - name: LOGCLUSTER_BOOTSTRAP
    value: {{ include "logcluster.bootstrap" .root }}
{{- with .root.Values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext: {{- include "logcluster.containerSecurity" .root | nindent 2 }}
resources: {{ with .resources }}{{ toJson . }}{{ else }}{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}{{ end }}
volumeMounts:
  {{- include "logcluster.tlsMount" .root | nindent 2 }}
  {{- with .root.Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if .claim }}
  - {name: data, mountPath: /var/lib/logcluster}
  {{- end }}
  {{- if .files }}
  - {name: files, mountPath: /etc/logcluster, readOnly: true}
  {{- end }}
  {{- if .users }}
  - {name: users, mountPath: /etc/logcluster-users, readOnly: true}
  {{- end }}
{{- end }}

{{/* A job that runs before or after a change: that of logcluster.task, with "when" it runs, such as "pre-upgrade", and a "weight".
     Without hooks it is a plain job with some "retries", which Argo CD runs in a "phase" of each sync. */}}
{{- define "logcluster.job" -}}
{{- $hasHooks := include "logcluster.hasHooks" .root -}}
{{- $spec := include "logcluster.task" . -}}
{{- $name := ternary .name (include "logcluster.uniqueJob" (list .root .name $spec)) (not (not $hasHooks)) -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "logcluster.metadata" (dict "root" .root "name" (printf "%s-%s" (include "logcluster.name" .root) $name)
  "annotations" (include "logcluster.timing" . | fromYaml)) | nindent 2 }}
spec:
  backoffLimit: {{ if $hasHooks }}0{{ else }}{{ int .retries }}{{ end }}
  {{- if and .phase (not $hasHooks) }}
  ttlSecondsAfterFinished: 86400
  {{- end }}
  template:
    metadata: {{- include "logcluster.jobPodMetadata" (list .root .name) | nindent 6 }}
    spec: {{- $spec | nindent 6 }}
{{- end }}

{{/* The annotations that say when such a job runs. Helm prints the log of one that fails, or that "reports". */}}
{{- define "logcluster.timing" -}}
{{- if not (include "logcluster.hasHooks" .root) }}
argocd.argoproj.io/sync-wave: {{ quote .weight }}
{{- with .phase }}
argocd.argoproj.io/hook: {{ . }}
{{- end }}
{{- else if .when }}
helm.sh/hook: {{ .when }}
helm.sh/hook-weight: {{ quote .weight }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
helm.sh/hook-output-log-policy: hook-failed{{ if .reports }},hook-succeeded{{ end }}
{{- end }}
{{- end }}

{{/* Kubernetes neither changes a job nor runs it again, so each change needs another name, of at most 22 letters: (list $ name spec) */}}
{{- define "logcluster.uniqueJob" -}}
{{- $root := index . 0 -}}
{{ index . 1 | trunc 13 }}-{{ list $root.Release.Revision $root.Chart.Version $root.Values (index . 2) | toJson | sha256sum | trunc 8 }}
{{- end }}

{{/* Such a pod has a name of its own, so that no service takes it for a node: (list $ name) */}}
{{- define "logcluster.jobPodMetadata" -}}
{{- include "logcluster.podMetadata" (dict "root" (index . 0) "labels" (dict "app.kubernetes.io/name" (print "logcluster-" (index . 1)))) }}
{{- end }}
