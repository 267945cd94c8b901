using System.Globalization;
using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DesiredState;
using LogCluster.Core.Security;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>Defines the sections and fields of a cluster file.</summary>
internal static class ClusterSchema
{
    private static readonly Shape.Text Text = new();
    private static readonly Shape.Text AnyText = new() { MayBeEmpty = true };
    private static readonly EntryField Name = new("name", Text, "The name.", IsRequired: true);
    private static readonly EntryField Host = new("vhost", Text, "The virtual host.", ManagementClient.DefaultHost);
    private static readonly EntryField Arguments = new("arguments", new Shape.Table(), "The AMQP arguments.", new JsonObject());

    private static readonly EntryField Config = new(
        "config",
        new Shape.Settings(),
        "All settings that differ from the defaults. Durations and sizes may have units, such as 7d or 1GB.",
        new JsonObject()
    );

    private static readonly EntryField[] TopicFields =
    [
        new("partitions", new Shape.WholeNumber(1, int.MaxValue), "The partition count, which can only grow. Unmanaged if omitted."),
        new("replicas", new Shape.WholeNumber(1, short.MaxValue), "The replication factor. Unmanaged if omitted."),
        Config,
    ];

    public static Shape.Entry AclEntry { get; } =
        new(
            new("resource", Text, "TYPE/NAME, TYPE/PREFIX*, TYPE/* or cluster, such as topic/orders.", IsRequired: true),
            new("prefix", new Shape.Flag(), "Whether the name is a prefix, also without *.", false),
            new("pattern", Choice("literal", "prefixed"), "The pattern type, for a name in which * is an ordinary character."),
            new(
                "operations",
                new Shape.List(
                    new Shape.Text(word => AclWords.Of(AclText.Parse<AclOperation>(word, "operation")))
                    {
                        Choices = AclText.WordsOf<AclOperation>(),
                    }
                ),
                "The operations to allow or deny.",
                IsRequired: true
            ),
            new("deny", new Shape.Flag(), "Whether to deny the operations. Deny ACLs take precedence.", false),
            new("host", new Shape.Text(ParseHost), "The client's IP address or CIDR range.", Acl.Wildcard)
        )
        {
            Check = acl => ResourceOf(acl),
        };

    public static Shape.Entry User { get; } =
        new(
            Name,
            new("type", Text, "The principal type.", Principal.UserType),
            new("passwordFile", Text, "The file that contains the SCRAM password, relative to this file."),
            new("passwordEnv", Text, "The environment variable that contains the SCRAM password."),
            new("acls", new Shape.List(AclEntry), "All ACLs of the user.", new JsonArray())
        )
        {
            Check = CheckPassword,
        };

    public static Shape.List Users { get; } = new(User, user => ($"{user["type"]}", $"{user["name"]}"));

    /// <summary>The file of <c>topics apply</c>, in which an entry is a topic or the settings of a group.</summary>
    public static Shape.List TopicsAndGroups { get; } =
        new(
            new Shape.Entry([Name with { IsRequired = false }, new("group", Text, "The name of a group."), .. TopicFields])
            {
                Check = CheckTopicOrGroup,
            },
            entry => ($"{entry["name"]}", $"{entry["group"]}")
        );

    public static Dictionary<AmqpSection, Shape.Entry> Amqp { get; } =
        new()
        {
            [AmqpSection.VirtualHosts] = new(
                Name,
                new("description", AnyText, "A note for operators. Unmanaged if omitted."),
                new("defaultQueueType", Choice("classic", "quorum"), "The type of queues without x-queue-type. Unmanaged if omitted.")
            ),
            [AmqpSection.Policies] = new(
                Name,
                Host,
                new("pattern", AnyText, "A regular expression for the names that the policy applies to.", IsRequired: true),
                new("applyTo", ChoiceOf("policies", "apply-to"), "The kind of resources that the policy applies to.", "all"),
                new(
                    "priority",
                    new Shape.WholeNumber(int.MinValue, int.MaxValue),
                    "Only the matching policy with the highest applies.",
                    0L
                ),
                new("definition", new Shape.Table(), "The settings, such as max-length.", IsRequired: true)
            ),
            [AmqpSection.Exchanges] = new(
                Name,
                Host,
                new("type", Text, "The exchange type, such as direct, fanout, topic or headers.", "direct"),
                new("internal", new Shape.Flag(), "Whether only other exchanges may publish to the exchange.", false),
                Arguments
            ),
            [AmqpSection.Queues] = new(Name, Host, Arguments),
            [AmqpSection.Bindings] = new(
                new("source", Text, "The exchange.", IsRequired: true),
                new("destination", Text, "The queue or exchange that receives the messages.", IsRequired: true),
                new("destinationType", ChoiceOf("bindings", "destination_type"), "The kind of the destination.", "queue"),
                new("routingKey", AnyText, "The routing key or topic pattern.", ""),
                Host,
                Arguments
            ),
        };

    public static Shape.Entry Root { get; } =
        new([
            new("$schema", Text, "The location of this JSON Schema, for editors."),
            new("topics", new Shape.List(new Shape.Entry([Name, .. TopicFields]), NameOf), "The topics, including exchange topics."),
            new("groups", new Shape.List(new Shape.Entry(Name, Config), NameOf), "The settings of consumer groups and share groups."),
            new("users", Users, "The users, with their passwords and ACLs."),
            new("quotas", new Shape.List(CreateQuota(), quota => EntityOf(quota)), "The quotas of users, client ids and IP addresses."),
            .. AmqpSection.All.Select(section => new EntryField(
                section.Id,
                new Shape.List(Amqp[section], entry => section.KeyOf(ToDefinition(section, entry))),
                $"The AMQP {(section == AmqpSection.VirtualHosts ? "virtual hosts" : section.Id)}."
            )),
        ]);

    /// <summary>Returns the name that a field has in RabbitMQ definitions.</summary>
    public static string DefinitionNameOf(string field) =>
        field == "applyTo" ? "apply-to" : JsonNamingPolicy.SnakeCaseLower.ConvertName(field);

    /// <summary>Converts an entry to RabbitMQ definitions. A file declares only durable queues and exchanges.</summary>
    public static JsonObject ToDefinition(AmqpSection section, JsonObject entry)
    {
        var definition = new JsonObject(entry.Select(field => KeyValuePair.Create(DefinitionNameOf(field.Key), field.Value?.DeepClone())));
        if (section == AmqpSection.Queues || section == AmqpSection.Exchanges)
        {
            definition["durable"] = true;
            definition["auto_delete"] = false;
        }

        return definition;
    }

    public static (Resource Resource, PatternType Pattern) ResourceOf(JsonObject acl)
    {
        var (typed, isPrefix) = ($"{acl["resource"]}", (bool)acl["prefix"]!);
        if ((string?)acl["pattern"] is { } word)
            return isPrefix
                ? throw new AdminException("Use either prefix or pattern.")
                : (AclText.ParseVerbatim(typed), word == "literal" ? PatternType.Literal : PatternType.Prefixed);
        var (resource, pattern) = AclText.ParseResource(typed);
        return (resource, isPrefix && resource.Name != Acl.Wildcard ? PatternType.Prefixed : pattern);
    }

    public static QuotaEntity EntityOf(JsonObject quota)
    {
        var entity = new QuotaEntity(PartOf("user"), PartOf("clientId"), PartOf("ip"));
        return entity.Parts.Any() && entity is ({ Ip: null } or { User: null, ClientId: null })
            ? entity
            : throw new AdminException("A quota requires a user, a clientId, both, or an ip.");

        string? PartOf(string field) => (string?)quota[field] is var name && name == "*" ? QuotaEntity.Default : name;
    }

    private static Shape.Entry CreateQuota() =>
        new(
            new("user", Text, "The user, or * for the default quota."),
            new("clientId", Text, "The client id, or * for the default quota."),
            new("ip", Text, "The IP address, or * for the default quota."),
            new(
                "limits",
                new Shape.Entry([
                    .. QuotaKeys.All.Select(key => LimitOf(key, "A rate per second. A byte rate may have a unit, such as 10MB.")),
                    .. LimitKeys.All.Select(key => LimitOf(key, "A limit of a tenant.")),
                ]),
                "All quotas of this entity.",
                IsRequired: true
            )
        )
        {
            Check = quota => EntityOf(quota),
        };

    private static EntryField LimitOf(string key, string description) =>
        new(key, new Shape.Text(text => ParseLimit(key, text)) { MayBeNumber = true }, description);

    private static double ParseLimit(string key, string text)
    {
        var limit =
            double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) ? number
            : key is QuotaKeys.Produce or QuotaKeys.Consume ? Units.ParseSize(text) ?? 0
            : 0;
        return limit > 0 && double.IsFinite(limit) ? limit : throw new AdminException("The value must be a number above 0, such as 50.");
    }

    private static JsonNode ParseHost(string host) =>
        host == Acl.Wildcard || IPAddress.IsValid(host) || AclSet.NetworkOf(host) is not null
            ? host
            : throw new AdminException($"The host {Excerpt.Of(host)} is not an IP address or a CIDR range.");

    private static string NameOf(JsonObject entry) => $"{entry["name"]}";

    private static Shape.Text Choice(params string[] words) => new() { Choices = words };

    private static Shape.Text ChoiceOf(string kind, string field) =>
        Choice(AmqpKind.All.Single(one => one.Id == kind).Fields.Single(one => one.Name == field).Choices!);

    private static void CheckPassword(JsonObject user)
    {
        var count = user.Count(field => field.Key is "passwordFile" or "passwordEnv");
        if (count > 1)
            throw new AdminException("Use either passwordFile or passwordEnv.");
        if (count > 0 && (string?)user["type"] != Principal.UserType)
            throw new AdminException($"Only a principal of the type {Principal.UserType} can have a password.");
        if (NameOf(user).StartsWith($"{Principal.UserType}:", StringComparison.Ordinal))
            throw new AdminException($"Omit the {Principal.UserType}: prefix from the name.");
    }

    private static void CheckTopicOrGroup(JsonObject entry)
    {
        if (entry.ContainsKey("name") == entry.ContainsKey("group"))
            throw new AdminException("An entry requires either a name or a group.");
        if (entry.ContainsKey("group") && (entry.ContainsKey("partitions") || entry.ContainsKey("replicas")))
            throw new AdminException("A group has no partitions or replicas.");
    }
}
