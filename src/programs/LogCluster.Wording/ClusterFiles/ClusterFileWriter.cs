using System.Globalization;
using System.Text.Json.Nodes;
using LogCluster.Admin.DesiredState;
using LogCluster.Core.Security;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>Writes a <see cref="ClusterState"/> as a file that <see cref="ClusterFileReader"/> reads back.</summary>
public static class ClusterFileWriter
{
    public static string ToYaml(ClusterState state) => YamlSyntax.Write(DocumentOf(state));

    public static string ToJson(ClusterState state) => JsonSyntax.Write(DocumentOf(state));

    private static JsonObject DocumentOf(ClusterState state)
    {
        var document = new JsonObject
        {
            ["topics"] = ListOf(state.Topics?.Select(EntryOf)),
            ["groups"] = ListOf(
                state.Groups?.Select(group => new JsonObject { ["name"] = group.Name, ["config"] = ConfigOf(group.Config) })
            ),
            ["users"] = ListOf(state.Users?.Select(EntryOf)),
            ["quotas"] = ListOf(state.Quotas?.Select(EntryOf)),
        };
        foreach (var section in AmqpSection.All.Where(state.Amqp.ContainsKey))
            document[section.Id] = ListOf(state.Amqp[section].Select(definition => EntryOf(section, definition)));
        return WithoutDefaults(document, ClusterSchema.Root);
    }

    private static JsonObject WithoutDefaults(JsonObject entry, Shape.Entry shape)
    {
        foreach (var field in shape.Fields)
        {
            var value = entry[field.Name];
            if (value is null || JsonNode.DeepEquals(value, field.Default))
            {
                entry.Remove(field.Name);
            }
            else if (field.Shape is Shape.List { Item: Shape.Entry inner })
            {
                foreach (var item in value.AsArray())
                    WithoutDefaults(item!.AsObject(), inner);
            }
        }

        return entry;
    }

    private static JsonArray? ListOf(IEnumerable<JsonNode>? entries) => entries is null ? null : new([.. entries]);

    private static JsonObject MapOf<T>(SortedDictionary<string, T> map, Func<string, T, JsonNode?> convert) =>
        new(map.Select(one => KeyValuePair.Create(one.Key, convert(one.Key, one.Value))));

    private static JsonObject ConfigOf(SortedDictionary<string, string> config) =>
        MapOf(config, (key, value) => Units.ShowSetting(key, value) switch
            {
                ("true" or "false") and var flag => bool.Parse(flag),
                // Other tools round a JSON number beyond 53 bits.
                var text
                    when long.TryParse(text, CultureInfo.InvariantCulture, out var number)
                        && number.ToString(CultureInfo.InvariantCulture) == text
                        && number is > -(1L << 53) and < 1L << 53 => number,
                var text => (JsonNode?)text,
            });

    private static JsonObject EntryOf(WantedTopic topic) =>
        new()
        {
            ["name"] = topic.Name,
            ["partitions"] = topic.Partitions,
            ["replicas"] = topic.Replicas,
            ["config"] = ConfigOf(topic.Config),
        };

    private static JsonObject EntryOf(WantedUser user) =>
        new()
        {
            ["name"] = user.Principal.Name,
            ["type"] = user.Principal.Type,
            ["passwordFile"] = (user.Password as SecretReference.InFile)?.Path,
            ["passwordEnv"] = (user.Password as SecretReference.InVariable)?.Name,
            ["acls"] = ListOf(
                user.Acls.GroupBy(acl => acl with { Operation = AclOperation.Any }, acl => acl.Operation)
                    .OrderBy(rule => $"{rule.Key.Resources} {rule.Key.Pattern} {rule.Key}", StringComparer.Ordinal)
                    .Select(rule => EntryOf(rule.Key, rule))
            ),
        };

    private static JsonObject EntryOf(Acl acl, IEnumerable<AclOperation> operations)
    {
        var isVerbatim =
            acl.Name.Contains('*', StringComparison.Ordinal) && acl is not { Name: Acl.Wildcard, Pattern: PatternType.Literal };
        var isClusterPrefix = acl is { Type: ResourceType.Cluster, Pattern: PatternType.Prefixed };
        return new()
        {
            ["resource"] = isVerbatim || isClusterPrefix ? $"{new Resource(acl.Type, acl.Name)}" : acl.Resources,
            ["pattern"] = isVerbatim || isClusterPrefix ? AclWords.Of(acl.Pattern) : null,
            ["operations"] = ListOf(operations.Order().Select(operation => (JsonNode)AclWords.Of(operation))),
            ["deny"] = acl.Permission == PermissionType.Deny,
            ["host"] = acl.Host,
        };
    }

    private static JsonObject EntryOf(WantedQuota quota)
    {
        return new()
        {
            ["user"] = PartOf(quota.Entity.User),
            ["clientId"] = PartOf(quota.Entity.ClientId),
            ["ip"] = PartOf(quota.Entity.Ip),
            ["limits"] = MapOf(quota.Rates, (_, rate) => rate),
        };

        static string? PartOf(string? name) => name == QuotaEntity.Default ? "*" : name;
    }

    private static JsonObject EntryOf(AmqpSection section, JsonObject definition) =>
        new(
            from field in ClusterSchema.Amqp[section].Fields
            select KeyValuePair.Create(field.Name, definition[ClusterSchema.DefinitionNameOf(field.Name)]?.DeepClone())
        );
}
