{{/* The listeners between nodes as JSON, the one that they dial first. While a cluster moves to TLS, there are two sets. */}}
{{- define "logcluster.links" -}}
{{- $plain := dict "prefix" "" "protocol" "PLAINTEXT" "replication" 9091 "controller" 9093 -}}
{{- $tls := dict "prefix" "TLS" "protocol" "SSL" "replication" 9191 "controller" 9193 -}}
{{- $stages := dict "plain" (list $plain) "tlsOffered" (list $plain $tls) "tlsPreferred" (list $tls $plain) "tls" (list $tls) -}}
{{- get $stages .Values.security.betweenNodes | toJson -}}
{{- end }}

{{/* One field of the link that nodes and jobs dial: (list $ "replication") */}}
{{- define "logcluster.dialed" -}}
{{- get (include "logcluster.links" (index . 0) | fromJsonArray | first) (index . 1) -}}
{{- end }}

{{/* The Secret with the certificate of the nodes; empty without any TLS. */}}
{{- define "logcluster.tlsSecret" -}}
{{- $isUsed := or (ne .Values.security.betweenNodes "plain") (and (.Values.console).enabled (eq (toString .Values.console.tls) "true")) -}}
{{- range include "logcluster.features" . | fromJsonArray }}{{ $isUsed = or $isUsed .tls }}{{ end -}}
{{- range .Values.listeners }}{{ $isUsed = or $isUsed .tls }}{{ end -}}
{{- if $isUsed }}{{ .Values.tls.secret | default (printf "%s-tls" (include "logcluster.name" .)) }}{{ end -}}
{{- end }}

{{/* Not empty if the console serves HTTPS. */}}
{{- define "logcluster.consoleHasTls" -}}
{{- $choice := toString (.Values.console).tls -}}
{{- if and (.Values.console).enabled (ne $choice "false") (or (eq $choice "true") .Values.console.service) -}}
{{- include "logcluster.tlsSecret" . -}}
{{- end -}}
{{- end }}

{{/* The names of the console, with commas between them. */}}
{{- define "logcluster.consoleHosts" -}}
{{- $service := print (include "logcluster.name" .) "-console" -}}
{{- concat (list $service (print $service "." .Release.Namespace)) .Values.console.hosts | join "," -}}
{{- end }}

{{/* The common name in that certificate. */}}
{{- define "logcluster.commonName" -}}
{{- printf "%s-nodes.%s" (include "logcluster.name" .) .Release.Namespace | trunc 64 -}}
{{- end }}

{{/* The Secret with the password of a user: (list $ user) */}}
{{- define "logcluster.userSecret" -}}
{{- (index . 1).secret | default (printf "%s-user-%s" (include "logcluster.name" (index . 0)) (index . 1).name) -}}
{{- end }}

{{/* Not empty if clients require an ACL for every resource. While a cluster is being secured, resources without ACLs are open. */}}
{{- define "logcluster.deniesByDefault" -}}
{{- if and .Values.security.acls (ne (get .Values.config "allow.everyone.if.no.acl.found" | toString | lower) "true") }}true{{ end -}}
{{- end }}

{{/* The security protocol of a listener for clients. */}}
{{- define "logcluster.protocol" -}}
{{- if has .authentication (list "scram" "oauth") }}SASL_{{ end }}{{ if .tls }}SSL{{ else }}PLAINTEXT{{ end -}}
{{- end }}

{{/* The files of that Secret as properties, for nodes and for logctl. */}}
{{- define "logcluster.stores" -}}
ssl.keystore.type: PEM
ssl.keystore.location: /etc/logcluster-tls/tls.crt
ssl.truststore.type: PEM
ssl.truststore.location: /etc/logcluster-tls/ca.crt
{{- end }}

{{/* The security settings of a node, as YAML: (list $ isBroker) */}}
{{- define "logcluster.securityProperties" -}}
{{- $root := index . 0 -}}
{{- $security := $root.Values.security -}}
{{- if include "logcluster.tlsSecret" $root }}
{{ include "logcluster.stores" $root }}
{{- if $root.Values.tls.issuer }}
logcluster.ssl.nodes.share.key: "true"
{{- end }}
{{- end }}
{{- if ne $security.betweenNodes "plain" }}
listener.name.tlsreplication.ssl.client.auth: required
listener.name.tlscontroller.ssl.client.auth: required
{{- end }}
{{- range ternary $root.Values.listeners (list) (index . 1) }}
{{- if eq (toString .authentication) "certificate" }}
listener.name.{{ .name }}.ssl.client.auth: required
{{- else if .authentication }}
listener.name.{{ .name }}.sasl.enabled.mechanisms: {{ ternary "SCRAM-SHA-512,SCRAM-SHA-256" "OAUTHBEARER" (eq .authentication "scram") }}
{{- end }}
{{- end }}
{{- if $security.acls }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- $nodes := printf "User:%s" ($root.Values.tls.subject | default (printf "CN=%s" (include "logcluster.commonName" $root))) }}
super.users: {{ prepend $security.superUsers $nodes | join ";" | quote }}
{{- end }}
{{- end }}

{{/* Lets logctl in a container log in as the nodes do. The file is an annotation of the pod, so jobs that run before an upgrade have it too. */}}
{{- define "logcluster.clientAnnotation" -}}
{{- if eq (include "logcluster.dialed" (list . "protocol")) "SSL" -}}
logcluster/client: {{ printf "security.protocol=SSL\n%s\n" (include "logcluster.stores" . | replace ": " "=") | quote }}
{{- end -}}
{{- end }}

{{- define "logcluster.tlsVolume" -}}
{{- with include "logcluster.tlsSecret" . -}}
- name: tls
  projected:
    sources:
      - secret: {name: {{ toYaml . }}}
      - downwardAPI: {items: [{path: client.properties, fieldRef: {fieldPath: "metadata.annotations['logcluster/client']"}}]}
{{- end -}}
{{- end }}

{{- define "logcluster.tlsMount" -}}
{{- if include "logcluster.tlsSecret" . -}}
- {name: tls, mountPath: /etc/logcluster-tls, readOnly: true}
{{- end -}}
{{- end }}
