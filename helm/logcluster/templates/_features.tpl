{{/*
The enabled features that have their own ports, as JSON. The broker settings, the Services, the network policy, the certificate and the
conflict checks all use this list. Each entry has these fields:
  name, type   the suffix and, optionally, the type of its Service
  ports        the port numbers by name
  tls          whether the certificate must contain the Service
  listener     the listener whose authentication it shares, if it has a type
  settings     the broker settings that open the ports
  reserved     the ports that no Kafka listener may use; title and reservedText describe such a conflict
*/}}
{{- define "logcluster.features" -}}
{{- $features := list -}}

{{- if (.Values.schemaRegistry).enabled -}}
{{- $tls := .Values.schemaRegistry.tls -}}
{{- $features = append $features (dict
  "name" "schemas" "ports" (dict "schemas" 8081) "tls" $tls
  "settings" (dict "schema.registry.listener" (print (ternary "" "https://" (not $tls)) "0.0.0.0:8081"))
  "reserved" (list 8081) "title" "the schema registry" "reservedText" "port 8081") -}}
{{- end -}}

{{- with (.Values.amqp).listener -}}
{{- $tls := false -}}
{{- range $.Values.listeners }}{{ if eq .name $.Values.amqp.listener }}{{ $tls = .tls }}{{ end }}{{ end -}}
{{- $ports := dict "amqp" (ternary 5672 5671 (not $tls)) -}}
{{- $settings := dict "amqp.listeners" (printf "%s://:%v" (upper .) $ports.amqp) -}}
{{- if $.Values.amqp.management -}}
{{- $_ := set $ports "management" (add $ports.amqp 10000) -}}
{{- $_ := set $settings "amqp.management.listener" (printf "%s0.0.0.0:%v" (ternary "" "https://" (not $tls)) $ports.management) -}}
{{- $_ := set $settings "logcluster.console.hosts" (print (include "logcluster.consoleHosts" $) "," (include "logcluster.featureHosts" (list $ "amqp"))) -}}
{{- end -}}
{{- $features = append $features (dict
  "name" "amqp" "listener" . "type" ($.Values.amqp.service | default "ClusterIP") "ports" $ports "tls" $tls "settings" $settings
  "reserved" (list 5671 5672 15671 15672) "title" "AMQP" "reservedText" "the RabbitMQ ports") -}}
{{- end -}}

{{- if .Values.metrics.rabbitmq -}}
{{- $features = append $features (dict
  "name" "metrics" "ports" (dict "prometheus" 15692) "tls" false "settings" (dict "amqp.prometheus.listener" ":15692")
  "reserved" (list 15692) "title" "the RabbitMQ metrics" "reservedText" "port 15692") -}}
{{- end -}}

{{- with (.Values.rocketmq).listener -}}
{{- $tls := false -}}
{{- range $.Values.listeners }}{{ if eq .name $.Values.rocketmq.listener }}{{ $tls = .tls }}{{ end }}{{ end -}}
{{- $address := $.Values.rocketmq.address | default (printf "%s-rocketmq.%s.svc:9876" (include "logcluster.name" $) $.Release.Namespace) -}}
{{- $features = append $features (dict
  "name" "rocketmq" "listener" . "type" ($.Values.rocketmq.service | default "ClusterIP") "tls" $tls
  "ports" (dict "rocketmq" 9876 "rocketmq-grpc" 9886)
  "settings" (dict "rocketmq.listeners" (printf "%s://:9876" (upper .)) "rocketmq.advertised.address" $address
    "rocketmq.grpc.listeners" (printf "%s://:9886" (upper .)))
  "reserved" (list 9876 9886) "title" "RocketMQ" "reservedText" "ports 9876 and 9886") -}}
{{- end -}}

{{- toJson $features -}}
{{- end }}

{{/*
All ports for clients and monitoring, as JSON. Each entry has a port and a title. isExposed is true if a node port, a load balancer or an
ingress leads to it, and isOpen is true if such a port requires no authentication.
*/}}
{{- define "logcluster.clientPorts" -}}
{{- $ports := list (dict "port" 9464) -}}
{{- $authenticated := list -}}
{{- range .Values.listeners -}}
{{- if .authentication }}{{ $authenticated = append $authenticated .name }}{{ end -}}
{{- $ports = append $ports (dict "port" .port "title" (print "Listener " .name) "isExposed" (ne .type "internal") "isOpen" (not .authentication)) -}}
{{- end -}}
{{- range $feature := include "logcluster.features" . | fromJsonArray -}}
{{- range .ports -}}
{{- $ports = append $ports (dict "port" . "title" $feature.title "isExposed" (ne ($feature.type | default "ClusterIP") "ClusterIP")
  "isOpen" (not (has $feature.listener $authenticated))) -}}
{{- end -}}
{{- end -}}
{{- with .Values.console -}}
{{- if .service -}}
{{- /* A ClusterIP Service gets host names only for an Ingress. */ -}}
{{- $ports = append $ports (dict "port" 9292 "title" "The console" "isExposed" (or (ne .service "ClusterIP") (not (empty .hosts)))
  "isOpen" (not (or $authenticated .oidcIssuer))) -}}
{{- end -}}
{{- end -}}
{{- toJson $ports -}}
{{- end }}

{{/* The comma-separated host names of a feature's Service: (list $ "amqp") */}}
{{- define "logcluster.featureHosts" -}}
{{- $service := print (include "logcluster.name" (index . 0)) "-" (index . 1) -}}
{{- $qualified := print $service "." (index . 0).Release.Namespace -}}
{{- list $service $qualified (print $qualified ".svc") (print $qualified ".svc.cluster.local") | join "," -}}
{{- end }}

{{/* The Service of a feature; empty if the feature is disabled: (list $ "amqp") */}}
{{- define "logcluster.featureService" -}}
{{- $root := index . 0 -}}
{{- range include "logcluster.features" $root | fromJsonArray -}}
{{- if eq .name (index $ 1) -}}
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $root "name" (print (include "logcluster.name" $root) "-" .name)) | nindent 2 }}
spec:
  {{- with .type }}
  type: {{ . }}
  {{- end }}
  selector: {{- include "logcluster.selector" $root | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    {{- range $name, $port := .ports }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
{{- end -}}
{{- end -}}
{{- end }}
