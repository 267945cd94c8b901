{{/* A name that stands alone in YAML goes through toYaml, which quotes those that would be a number or a boolean: 4711, 1e3, no. */}}

{{/* The label that tells this cluster from others. A subchart shares its release with the parent, and perhaps with another cluster. */}}
{{- define "logcluster.instance" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" (trunc 24 .Release.Name) (kebabcase .Chart.Name)) .Chart.IsRoot) -}}
{{- end }}

{{- define "logcluster.nameOfInstance" -}}
{{- . | replace "." "-" | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{/* The name of everything in this release, and of the pods: mine-0, mine-1, ... */}}
{{- define "logcluster.name" -}}
{{- include "logcluster.nameOfInstance" (include "logcluster.instance" .) -}}
{{- end }}

{{- define "logcluster.selector" -}}
app.kubernetes.io/name: logcluster
app.kubernetes.io/instance: {{ include "logcluster.instance" . | toYaml }}
{{- end }}

{{/* The metadata of every object: (dict "root" $ "name" "..."), perhaps with more "labels" and "annotations". */}}
{{- define "logcluster.metadata" -}}
{{- $chart := .root.Chart -}}
{{- $labels := dict "app.kubernetes.io/version" $chart.AppVersion "app.kubernetes.io/managed-by" .root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $chart.Name $chart.Version | replace "+" "_") -}}
name: {{ toYaml .name }}
namespace: {{ quote .root.Release.Namespace }}
labels: {{- merge $labels (.labels | default dict) (include "logcluster.selector" .root | fromYaml) .root.Values.commonLabels | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) .root.Values.commonAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The same for a pod. It has no version, so a new chart alone restarts no node: (dict "root" $ "labels" ... "annotations" ...) */}}
{{- define "logcluster.podMetadata" -}}
labels: {{- merge (dict) .labels (include "logcluster.selector" .root | fromYaml) .root.Values.commonLabels | toYaml | nindent 2 }}
{{- with merge (include "logcluster.clientAnnotation" .root | fromYaml) (.annotations | default dict) .root.Values.commonAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Not empty if helm itself installs. A lookup then returns a list, even one without items; in "helm template" it returns nothing. */}}
{{- define "logcluster.hasHooks" -}}
{{- if kindIs "bool" .Values.hooks }}{{ ternary "true" "" .Values.hooks }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true
{{- end }}
{{- end }}

{{/* Not empty if the topology label of a pod becomes its broker.rack. */}}
{{- define "logcluster.hasRacks" -}}
{{- $spread := .Values.topologySpread -}}
{{- $isCopied := has $spread.key (list "topology.kubernetes.io/zone" "topology.kubernetes.io/region") -}}
{{- if kindIs "bool" $spread.racks }}{{ ternary "true" "" $spread.racks }}
{{- else if $isCopied }}true
{{- end }}
{{- end }}

{{- define "logcluster.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (ternary (include "logcluster.name" .) "default" .Values.serviceAccount.create) -}}
{{- end }}

{{/* The claim of a node: (list $ id) */}}
{{- define "logcluster.claim" -}}
{{- (index . 0).Values.persistence.existingClaim | default (print "data-" (include "logcluster.pod" .)) -}}
{{- end }}

{{- define "logcluster.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The id of the first node that is only a controller. The pods have the same numbers. */}}
{{- define "logcluster.firstController" -}}100{{- end }}

{{/* "true" for a node that is a controller: (list $ id) */}}
{{- define "logcluster.isController" -}}
{{- $root := index . 0 -}}
{{- $id := int (index . 1) -}}
{{- or (ge $id (int (include "logcluster.firstController" $root))) (and (not $root.Values.controllers.replicas) (lt $id 5)) -}}
{{- end }}

{{/* The ids of all nodes with a space between them. */}}
{{- define "logcluster.ids" -}}
{{- $first := int (include "logcluster.firstController" .) -}}
{{- concat (until (int .Values.replicas)) (untilStep $first (int (add $first .Values.controllers.replicas)) 1) | join " " -}}
{{- end }}

{{/* True if there is only one node. It names itself as localhost, and creates a cluster alone. */}}
{{- define "logcluster.isAlone" -}}
{{- and (eq (int .Values.replicas) 1) (not .Values.controllers.replicas) -}}
{{- end }}

{{/* The addresses of all controllers. */}}
{{- define "logcluster.quorum" -}}
{{- if eq (include "logcluster.isAlone" .) "true" -}}
localhost:{{ include "logcluster.dialed" (list . "controller") }}
{{- else -}}
{{- $addresses := list -}}
{{- range splitList " " (include "logcluster.ids" .) -}}
{{- if eq (include "logcluster.isController" (list $ .)) "true" -}}
{{- $addresses = append $addresses (printf "%s:%s" (include "logcluster.host" (list $ .)) (include "logcluster.dialed" (list $ "controller"))) -}}
{{- end -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}
{{- end }}

{{/* The pod of a node, and its name for others: (list $ id) */}}
{{- define "logcluster.pod" -}}
{{- $root := index . 0 -}}
{{- $isController := ge (int (index . 1)) (int (include "logcluster.firstController" $root)) -}}
{{ include "logcluster.name" $root }}{{ if $isController }}-controller{{ end }}-{{ index . 1 }}
{{- end }}

{{- define "logcluster.host" -}}
{{ include "logcluster.pod" . }}.{{ include "logcluster.name" (index . 0) }}-nodes.{{ (index . 0).Release.Namespace }}.svc
{{- end }}

{{/* Where clients reach a node through a listener: (list $ listener id) */}}
{{- define "logcluster.advertised" -}}
{{- $listener := index . 1 -}}
{{- $id := int (index . 2) -}}
{{- $host := $listener.host | default "" | replace "{id}" (toString $id) -}}
{{- if $listener.gateway -}}
{{ $host | default (ternary (printf "%s.%s.svc" (include "logcluster.name" (index . 0)) (index . 0).Release.Namespace) "${env:NODE_IP}" (eq $listener.type "internal")) }}:{{ $listener.nodePort | default $listener.port }}
{{- else if eq $listener.type "internal" -}}
{{ include "logcluster.host" (list (index . 0) $id) }}:{{ $listener.port }}
{{- else if eq $listener.type "nodePort" -}}
{{ $host | default "${env:NODE_IP}" }}:{{ add $listener.nodePort 1 $id }}
{{- else if eq $listener.type "loadBalancer" -}}
{{ $host }}:{{ $listener.port }}
{{- else -}}
{{ $host }}:{{ add $listener.port 1 $id }}
{{- end -}}
{{- end }}

{{/* The gateway for kubectl port-forward, as JSON: a copy of the first internal listener, whose name is in "of". Empty if it is off. */}}
{{- define "logcluster.portForward" -}}
{{- $copy := dict -}}
{{- range .Values.listeners -}}
{{- if and ($.Values.portForward).port (eq .type "internal") (not $copy) -}}
{{- $copy = dict "name" "portforward" "of" .name "port" $.Values.portForward.port "tls" .tls "authentication" .authentication -}}
{{- end -}}
{{- end -}}
{{- toJson $copy -}}
{{- end }}

{{/* The server.properties of a node, without the list of controllers, whose change needs no restart: (list $ id) */}}
{{- define "logcluster.properties" -}}
{{- $root := index . 0 -}}
{{- $id := int (index . 1) -}}
{{- $isController := eq (include "logcluster.isController" .) "true" -}}
{{- $isBroker := lt $id (int (include "logcluster.firstController" $root)) -}}
{{- $listeners := list -}}
{{- $advertised := list -}}
{{- $host := include "logcluster.host" . -}}
{{- $links := include "logcluster.links" $root | fromJsonArray -}}
{{- $protocols := list -}}
{{- $controllerNames := list -}}
{{- $gateways := list -}}
{{- $forward := include "logcluster.portForward" $root | fromJson -}}
{{- range $links -}}
{{- $protocols = concat $protocols (list (print .prefix "CONTROLLER:" .protocol) (print .prefix "REPLICATION:" .protocol)) -}}
{{- $controllerNames = append $controllerNames (print .prefix "CONTROLLER") -}}
{{- end -}}
{{- if $isBroker -}}
{{- /* Nodes replicate through a listener of their own, so those of the clients can change. */ -}}
{{- range $links -}}
{{- $listeners = append $listeners (printf "%sREPLICATION://:%v" .prefix .replication) -}}
{{- $advertised = append $advertised (printf "%sREPLICATION://%s:%v" .prefix $host .replication) -}}
{{- end -}}
{{- range $root.Values.listeners -}}
{{- $name := upper .name -}}
{{- $listeners = append $listeners (printf "%s://:%v" $name .port) -}}
{{- $advertised = append $advertised (printf "%s://%s" $name (include "logcluster.advertised" (list $root . $id))) -}}
{{- $protocols = append $protocols (printf "%s:%s" $name (include "logcluster.protocol" .)) -}}
{{- if .gateway }}{{ $gateways = append $gateways $name }}{{ end -}}
{{- end -}}
{{- with $forward -}}
{{- $listeners = append $listeners (printf "PORTFORWARD://127.0.0.1:%v" .port) -}}
{{- $advertised = append $advertised (printf "PORTFORWARD://localhost:%v" .port) -}}
{{- $protocols = append $protocols (print "PORTFORWARD:" (include "logcluster.protocol" .)) -}}
{{- $gateways = append $gateways "PORTFORWARD" -}}
{{- end -}}
{{- end -}}
{{- if $isController -}}
{{- range $links -}}
{{- $listeners = append $listeners (printf "%sCONTROLLER://:%v" .prefix .controller) -}}
{{- $advertised = append $advertised (printf "%sCONTROLLER://%s:%v" .prefix $host .controller) -}}
{{- end -}}
{{- end -}}
{{- $own := dict
  "node.id" $id
  "process.roles" (join "," (compact (list (ternary "broker" "" $isBroker) (ternary "controller" "" $isController))))
  "log.dirs" "/var/lib/logcluster/data"
  "listeners" (join "," $listeners)
  "advertised.listeners" (join "," $advertised)
  "listener.security.protocol.map" (join "," $protocols)
  "controller.listener.names" (join "," $controllerNames)
  "inter.broker.listener.name" (print (first $links).prefix "REPLICATION")
  "logcluster.http.listener" ":9464"
  "config.providers" "env"
  "config.providers.env.class" "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
-}}
{{- if and $isBroker ($root.Values.console).enabled -}}
{{- $scheme := ternary "" "https://" (empty (include "logcluster.consoleHasTls" $root)) -}}
{{- $_ := set $own "logcluster.console.listener" (print $scheme (ternary "127.0.0.1:9292" "0.0.0.0:9292" (empty $root.Values.console.service))) -}}
{{- $_ := set $own "logcluster.console.hosts" (include "logcluster.consoleHosts" $root) -}}
{{- with $root.Values.console -}}
{{- range $key, $value := dict "name" .name "read.only" .readOnly "oidc.issuer" .oidcIssuer "oidc.client.id" (and .oidcIssuer .oidcClientId) -}}
{{- if $value }}{{ $_ := set $own (print "logcluster.console." $key) (toString $value) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $isBroker -}}
{{- range include "logcluster.features" $root | fromJsonArray -}}
{{- $_ := mergeOverwrite $own .settings -}}
{{- end -}}
{{- end -}}
{{- if and $isBroker ($root.Values.backup).url -}}
{{- $_ := set $own "logcluster.backup.url" $root.Values.backup.url -}}
{{- $_ := set $own "logcluster.backup.lag.ms" (toString (mul ($root.Values.backup.lagMinutes | default 5) 60000)) -}}
{{- $_ := set $own "logcluster.backup.retention.ms" (toString (mul ($root.Values.backup.keepDays | default 7) 86400000)) -}}
{{- with $root.Values.backup.include }}{{ $_ := set $own "logcluster.backup.topics.include" (join "," .) }}{{ end -}}
{{- with $root.Values.backup.exclude }}{{ $_ := set $own "logcluster.backup.topics.exclude" (join "," .) }}{{ end -}}
{{- end -}}
{{- with ($root.Values.bucket).url -}}
{{- $_ := set $own "logcluster.remote.log.storage.url" . -}}
{{- end -}}
{{- $own = merge $own (include "logcluster.securityProperties" (list $root $isBroker) | fromYaml) -}}
{{- with $gateways }}{{ $_ := set $own "logcluster.gateway.listeners" (join "," .) }}{{ end -}}
{{- if and $isBroker $forward -}}
{{- $prefix := printf "listener.name.%s." $forward.of -}}
{{- range $key, $value := merge (dict) $own $root.Values.config -}}
{{- if hasPrefix $prefix $key }}{{ $_ := set $own (print "listener.name.portforward." (trimPrefix $prefix $key)) $value }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if and $isController (ne (include "logcluster.isAlone" $root) "true") -}}
{{- $_ := set $own "controller.quorum.auto.join.enable" "true" -}}
{{- end -}}
{{- range $key, $value := $root.Values.config -}}
{{- if kindIs "map" $value -}}
{{- fail (printf `config.%s is a map, but setting names must be flat keys that include their dots. Use --set 'config.log\.retention\.hours=72', or "log.retention.hours: 72" in a file.` $key) -}}
{{- end -}}
{{- if or (hasKey $own $key) (has $key (list "controller.quorum.bootstrap.servers" "controller.quorum.voters" "broker.rack" "broker.id" "log.dir" "metadata.log.dir" "logcluster.restore.from.controller")) -}}
{{- fail (printf "The chart manages the setting %s. Remove it from config, and use the values listeners, security, controllers, persistence or topologySpread." $key) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := merge $own $root.Values.config -}}
{{- $key }}={{ if kindIs "float64" $value }}{{ include "logcluster.exactJson" $value }}{{ else }}{{ toString $value | trim | replace `\` `\\` | replace "\n" `\n` }}{{ end }}
{{ end -}}
{{- end }}

{{/* Helm reads the numbers of a file as floats, which rounds 2^63-1, Kafka's value for "no limit". refusals.yaml stops other large numbers. */}}
{{- define "logcluster.exactJson" -}}
{{- toJson . | replace "9223372036854776000" "9223372036854775807" -}}
{{- end }}

{{/* The complete file of each node, as the data of a ConfigMap. */}}
{{- define "logcluster.files" -}}
{{- range splitList " " (include "logcluster.ids" .) }}
{{ include "logcluster.pod" (list $ .) }}.properties: |
  {{- include "logcluster.properties" (list $ .) | trim | nindent 2 }}
  controller.quorum.bootstrap.servers={{ include "logcluster.quorum" $ }}
  {{- if $.Values.persistence.restoreBackup }}
  logcluster.restore.from.controller={{ if $.Values.controllers.replicas }}{{ include "logcluster.firstController" $ }}{{ else }}0{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "logcluster.podSecurity" -}}
{{- toYaml .Values.securityContext }}
{{- end }}

{{- define "logcluster.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* What the configuration refers to, for nodes and for the job that checks it. */}}
{{- define "logcluster.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: NODE_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
{{- if include "logcluster.clientAnnotation" . }}
- {name: LOGCLUSTER_COMMAND_CONFIG, value: /etc/logcluster-tls/client.properties}
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Where logctl connects first in jobs, whatever the listeners of the clients are. The second node responds while the machine of the first is lost. */}}
{{- define "logcluster.bootstrap" -}}
{{- $addresses := list -}}
{{- range $id := until (int (min 3 .Values.replicas)) -}}
{{- $addresses = append $addresses (printf "%s:%s" (include "logcluster.host" (list $ $id)) (include "logcluster.dialed" (list $ "replication"))) -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end }}

{{/* Where the pods of this chart run, and with which image. */}}
{{- define "logcluster.placement" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- include "logcluster.podSecurity" . | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- range . }}
  - name: {{ toYaml . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ toYaml . }}
{{- end }}
{{- end }}

{{/* A size such as 1.5Gi in bytes. Kubernetes writes the same size in other words, such as 1536Mi. */}}
{{- define "logcluster.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 "Ei" 1152921504606846976 -}}
{{- mulf (trimSuffix $unit .) (get $factors $unit) -}}
{{- end }}
