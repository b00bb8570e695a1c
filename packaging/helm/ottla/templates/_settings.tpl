{{/*
The number of seeds. It is chosen at installation and kept in an annotation, because nodes with
different seed lists do not form a cluster, and a new list would restart every pod.
*/}}
{{- define "ottla.seedCount" -}}
{{- $service := lookup "v1" "Service" .Release.Namespace (printf "%s-headless" (include "ottla.name" .)) -}}
{{- dig "metadata" "annotations" "ottla/seeds" (min 3 .Values.replicas) $service -}}
{{- end -}}

{{/* The security protocol of all Kafka listeners. */}}
{{- define "ottla.protocol" -}}
{{ if .Values.auth.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* Non-empty if the pods must ask Kubernetes for the addresses of their load balancers. */}}
{{- define "ottla.discoversAddress" -}}
{{ if and (eq .Values.external.type "LoadBalancer") (not .Values.external.domain) }}true{{ end }}
{{- end -}}

{{/*
Formats a value. Helm reads numbers as floats, so it would print large ones with an exponent, and it
rounds those from 2^53 on. Long.MAX_VALUE, which is common in Kafka's settings, becomes 2^63.
*/}}
{{- define "ottla.text" -}}
{{- if kindIs "slice" . -}}
{{ range $index, $item := . }}{{ if $index }},{{ end }}{{ include "ottla.text" $item }}{{ end }}
{{- else if and (kindIs "float64" .) (eq (floor .) .) -}}
{{- if eq . 9223372036854775808.0 -}}
9223372036854775807
{{- else if ge (maxf . (mulf . -1)) 9007199254740992.0 -}}
{{- fail (printf "Helm rounds a number in the values to %.0f; put the number in quotes" .) -}}
{{- else -}}
{{ int64 . }}
{{- end -}}
{{- else -}}
{{ . }}
{{- end -}}
{{- end -}}

{{/*
Flattens nested maps, so that `--set config.num.partitions=6` needs no escaped dots. Expects a list
of the map that receives the settings, a prefix and the nested map.
*/}}
{{- define "ottla.flatten" -}}
{{- $settings := index . 0 -}}
{{- $prefix := index . 1 -}}
{{- range $suffix, $value := index . 2 -}}
{{- $key := printf "%s%s" $prefix $suffix -}}
{{- if kindIs "map" $value -}}
{{- include "ottla.flatten" (list $settings (printf "%s." $key) $value) -}}
{{- else if not (kindIs "invalid" $value) -}}
{{- $text := ternary (join ";" $value) (include "ottla.text" $value) (eq $key "super.users") -}}
{{- /* Helm does not reveal which of the two forms was given last. */ -}}
{{- if and (hasKey $settings $key) (ne (get $settings $key) $text) -}}
{{- fail (printf "config sets %s twice, to %s and to %s; to override a key that contains dots, use --set 'config.%s=VALUE'" $key (get $settings $key) $text (replace "." "\\." $key)) -}}
{{- end -}}
{{- $_ := set $settings $key $text -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The settings in the `config` value, as YAML. */}}
{{- define "ottla.userSettings" -}}
{{- $settings := dict -}}
{{- include "ottla.flatten" (list $settings "" (.Values.config | default dict)) -}}
{{ toYaml $settings }}
{{- end -}}

{{/* The port for PostgreSQL clients, if `config` opens that listener to other pods. */}}
{{- define "ottla.postgresPort" -}}
{{- $address := get (include "ottla.userSettings" . | fromYaml) "ottla.sql.postgres.listener" -}}
{{- if not (regexMatch "^(localhost:|127\\.|\\[::1\\])" $address) -}}
{{ regexFind "[0-9]+$" $address }}
{{- end -}}
{{- end -}}

{{/* The address that a node advertises to clients outside Kubernetes. */}}
{{- define "ottla.externalAddress" -}}
{{- $isNodePort := eq .Values.external.type "NodePort" -}}
{{- if .Values.external.domain -}}
$(POD_NAME).{{ .Values.external.domain }}
{{- else if $isNodePort -}}
$(HOST_IP)
{{- else -}}
${dir:/etc/ottla/external:host}
{{- end -}}
:{{ ternary "${dir:/etc/ottla/external:$(POD_NAME)}" "9095" $isNodePort }}
{{- end -}}

{{/* The chart's own settings, as YAML. Kubernetes expands $(NAME), and the node resolves ${...}. */}}
{{- define "ottla.chartSettings" -}}
{{- $user := include "ottla.userSettings" . | fromYaml -}}
{{- $host := printf "$(POD_NAME).%s" (include "ottla.podDomain" .) -}}
{{- $protocol := include "ottla.protocol" . -}}
{{- $isExternal := ne .Values.external.type "none" -}}
{{- $seeds := include "ottla.seedCount" . | int -}}
node.id: $(NODE_ID)
process.roles: broker,controller
# The root of a volume may contain lost+found.
log.dirs: /var/lib/ottla/data
listeners: CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094{{ if $isExternal }},EXTERNAL://:9095{{ end }}
advertised.listeners: CLIENT://{{ $host }}:9092,CONTROLLER://{{ $host }}:9093,INTERNAL://{{ $host }}:9094
  {{- if $isExternal }},EXTERNAL://{{ include "ottla.externalAddress" . }}{{ end }}
listener.security.protocol.map: CLIENT:{{ $protocol }},CONTROLLER:{{ $protocol }},INTERNAL:{{ $protocol }}
  {{- if $isExternal }},EXTERNAL:{{ $protocol }}{{ end }}
controller.listener.names: CONTROLLER
inter.broker.listener.name: INTERNAL
controller.quorum.bootstrap.servers: {{ include "ottla.addresses" (list . $seeds 9093) }}
ottla.auto.format: "true"
ottla.balancer.mode: continuous
ottla.http.listener: 0.0.0.0:9464
# Kafka's default, which a node without a configuration file would replace with 0.
group.initial.rebalance.delay.ms: "3000"
# A cluster that an earlier chart formed needs the explicit value.
ottla.replication.automatic: "true"
config.providers: env,dir
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- if .Values.tls.secretName }}
ssl.keystore.type: PEM
{{- if not (hasKey $user "ssl.keystore.location") }}
ssl.keystore.key: ${dir:/etc/ottla/tls:tls.key}
ssl.keystore.certificate.chain: ${dir:/etc/ottla/tls:tls.crt}
{{- end }}
ssl.truststore.type: PEM
ssl.truststore.location: /etc/ottla/tls/ca.crt
{{- end }}
{{- if .Values.auth.secretName }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: User:$(ADMIN_USERNAME)
ottla.bootstrap.scram: SCRAM-SHA-512=[name=$(ADMIN_USERNAME),password=${env:ADMIN_PASSWORD}]
sasl.enabled.mechanisms: SCRAM-SHA-512
{{- range $listener := ternary (list "client" "external") (list "client") $isExternal }}
listener.name.{{ $listener }}.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
# Nodes use PLAIN, because SCRAM credentials are stored in the metadata log that they have yet to read.
sasl.mechanism.controller.protocol: PLAIN
sasl.mechanism.inter.broker.protocol: PLAIN
{{- range $listener := list "controller" "internal" }}
listener.name.{{ $listener }}.sasl.enabled.mechanisms: PLAIN
listener.name.{{ $listener }}.plain.sasl.jaas.config: >-
  org.apache.kafka.common.security.plain.PlainLoginModule required
  username="$(ADMIN_USERNAME)" password="${env:ADMIN_PASSWORD}" user_$(ADMIN_USERNAME)="${env:ADMIN_PASSWORD}";
{{- end }}
{{- end }}
{{- end -}}

{{/* All settings of a node, as YAML. */}}
{{- define "ottla.settings" -}}
{{- $settings := include "ottla.chartSettings" . | fromYaml -}}
{{- range $key, $value := include "ottla.userSettings" . | fromYaml -}}
{{- if has $key (list "node.id" "broker.id" "process.roles" "controller.quorum.voters") -}}
{{- fail (printf "config must not set %s, because the chart assigns the IDs and roles of the nodes" $key) -}}
{{- end -}}
{{- /* YAML reads an unquoted `off` as false. */ -}}
{{- if and (eq $key "ottla.balancer.mode") (eq $value "false") -}}
{{- $value = "off" -}}
{{- end -}}
{{- /* The nodes depend on the chart's entries in these lists. */ -}}
{{- $separator := get (dict "super.users" ";" "config.providers" ",") $key -}}
{{- if and $separator (hasKey $settings $key) -}}
{{- $value = printf "%s%s%s" (get $settings $key) $separator $value -}}
{{- end -}}
{{- $_ := set $settings $key $value -}}
{{- end -}}
{{ toYaml $settings }}
{{- end -}}

{{/* Non-empty if the external listener requires SASL or a client certificate. */}}
{{- define "ottla.authenticatesExternal" -}}
{{- $settings := include "ottla.settings" . | fromYaml -}}
{{- $protocol := get $settings "listener.security.protocol.map" | upper | nospace | printf ",%s" | regexFind ",EXTERNAL:[A-Z_]+" -}}
{{- $clientAuth := get $settings "listener.name.external.ssl.client.auth" | default (get $settings "ssl.client.auth") -}}
{{ if or (contains "SASL" $protocol) (and (contains "SSL" $protocol) (eq $clientAuth "required")) }}true{{ end }}
{{- end -}}

{{/* Non-empty if the chart creates its NetworkPolicy. `helm upgrade --reuse-values` omits new values. */}}
{{- define "ottla.hasNetworkPolicy" -}}
{{ if and .Values.auth.secretName (dig "enabled" true (.Values.networkPolicy | default dict)) }}true{{ end }}
{{- end -}}
