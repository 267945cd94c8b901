{{- /* Certificates and passwords. As hooks they exist before the check of the configuration, and outlive the release as its volumes do. */}}
{{- $hasHooks := include "logcluster.hasHooks" . }}
{{- $kept := dict "argocd.argoproj.io/sync-wave" "-20" }}
{{- if $hasHooks }}
{{- $kept = dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-20" }}
{{- end }}
{{- $name := include "logcluster.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if and (include "logcluster.tlsSecret" .) (not .Values.tls.secret) }}
{{- $service := printf "%s.%s" $name $namespace }}
{{- $nodes := printf "%s-nodes.%s.svc" $name $namespace }}
{{- $hosts := concat (list "localhost" $name $service (print $service ".svc") (print $service ".svc.cluster.local") $nodes (print "*." $nodes)) .Values.tls.hosts }}
{{- range $listener := .Values.listeners }}
{{- if and .tls .host }}
{{- range append (until (int $.Values.replicas)) "bootstrap" }}
{{- $hosts = append $hosts (replace "{id}" (toString .) $listener.host) }}
{{- end }}
{{- end }}
{{- end }}
{{- if include "logcluster.consoleHasTls" . }}
{{- $hosts = concat $hosts (include "logcluster.consoleHosts" . | splitList ",") }}
{{- end }}
{{- range include "logcluster.features" . | fromJsonArray }}
{{- if .tls }}{{ $hosts = concat $hosts (include "logcluster.featureHosts" (list $ .name) | splitList ",") }}{{ end }}
{{- end }}
{{- $names := list }}
{{- $addresses := list }}
{{- range uniq $hosts }}
{{- if regexMatch "^([0-9]+[.]){3}[0-9]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- if .Values.tls.issuer }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $name "annotations" $kept) | nindent 2 }}
spec:
  secretName: {{ $name }}-tls
  issuerRef: {{ toJson .Values.tls.issuer }}
  commonName: {{ include "logcluster.commonName" . }}
  dnsNames: {{ toJson $names }}
  ipAddresses: {{ toJson $addresses }}
  # Others may order the same names from this issuer, so the nodes recognise each other by their key.
  privateKey: {rotationPolicy: Never}
  usages: [digital signature, key encipherment, server auth, client auth]
{{- else if not $hasHooks }}
{{- fail "Without Helm hooks, each render would generate a new certificate authority. Set tls.secret or tls.issuer. To preview what Helm installs, set hooks=true." }}
{{- else }}
{{- /* The authority is generated once. It signs another certificate when the names change, which the nodes load while they run. */}}
{{- $digest := join "," $hosts | sha256sum }}
{{- if ne $digest (lookup "v1" "Secret" $namespace (print $name "-tls") | dig "metadata" "annotations" "logcluster/hosts" "") }}
{{- $authority := "" }}
{{- with (lookup "v1" "Secret" $namespace (print $name "-ca")).data }}
{{- $authority = buildCustomCert (index . "tls.crt") (index . "tls.key") }}
{{- else }}
{{- $authority = genCA (print $name " authority") 3650 }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-ca") "annotations" $kept) | nindent 2 }}
data: {tls.crt: {{ b64enc $authority.Cert }}, tls.key: {{ b64enc $authority.Key }}}
{{- end }}
{{- $signed := genSignedCert (include "logcluster.commonName" .) $addresses $names 3650 $authority }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-tls") "annotations" (merge (dict "logcluster/hosts" $digest) $kept)) | nindent 2 }}
data: {tls.crt: {{ b64enc $signed.Cert }}, tls.key: {{ b64enc $signed.Key }}, ca.crt: {{ b64enc $authority.Cert }}}
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.users }}
{{- $secret := include "logcluster.userSecret" (list $ .) }}
{{- if not (or .secret .external $hasHooks) }}
{{- fail (printf "Without Helm hooks, each render would generate a new password for %s. Set the user's secret to the name of a Secret that contains the key password." .name) }}
{{- end }}
{{- if not (or .secret .external (lookup "v1" "Secret" $namespace $secret)) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $secret "annotations" $kept) | nindent 2 }}
data: {username: {{ b64enc .name | quote }}, password: {{ randAlphaNum 32 | b64enc | quote }}}
{{- end }}
{{- end }}
