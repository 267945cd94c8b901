using System.Text.Json.Serialization;

namespace LogCluster.Admin.Amqp;

/// <summary>
/// A kind of AMQP resource that the CLI and the console administer. Both derive their commands and forms from this table.
/// </summary>
/// <param name="Id">The first segment of its management API path, and the name of its command.</param>
/// <param name="Fields">The key fields come first, in the order of the path.</param>
public sealed record AmqpKind(string Id, string Singular, string Plural, AmqpField[] Fields)
{
    public const string HostField = "vhost";

    private static readonly AmqpField Host = new(HostField, "Virtual host", "The virtual host.", AmqpFieldType.Text, "/", IsKey: true);
    private static readonly AmqpField Name = Key("name", "Name", "The name.");
    private static readonly AmqpField User = Key("user", "User", "The name of the user.");
    private static readonly AmqpField Arguments = new("arguments", "Arguments", "NAME=VALUE,... or a JSON object.", AmqpFieldType.Table);

    public static AmqpKind VirtualHosts { get; } =
        new(
            "vhosts",
            "virtual host",
            "virtual hosts",
            [
                Name,
                new("description", "Description", "A note for operators."),
                Choice("default_queue_type", "Default queue type", "classic", "quorum"),
                Limit("connections"),
                Limit("queues"),
            ]
        );

    public static AmqpKind Users { get; } =
        new(
            "users",
            "user",
            "users",
            [
                Name,
                new("password", "Password", "Leave it empty to keep the current password.", AmqpFieldType.Password),
                new("tags", "Tags", "Any of administrator, monitoring, policymaker, management and impersonator, separated by commas."),
                Limit("connections"),
                Limit("channels"),
            ]
        );

    public static AmqpKind Exchanges { get; } =
        new(
            "exchanges",
            "exchange",
            "exchanges",
            [
                Host,
                Name,
                Choice("type", "Type", "direct", "fanout", "topic", "headers", "x-consistent-hash", "x-delayed-message"),
                Choice("durable", "Durable", "true", "false"),
                Choice("auto_delete", "Auto-delete", "false", "true"),
                Choice("internal", "Internal", "false", "true"),
                Arguments,
            ]
        );

    public static AmqpKind Bindings { get; } =
        new(
            "bindings",
            "binding",
            "bindings",
            [
                Host,
                Key("source", "Exchange", "The source exchange."),
                Key("destination", "Destination", "The queue or exchange that receives the messages."),
                Choice("destination_type", "Destination type", "queue", "exchange") with
                {
                    IsKey = true,
                },
                new("routing_key", "Routing key", "The routing key or topic pattern.", IsKey: true),
                Arguments with
                {
                    IsKey = true,
                },
            ]
        );

    public static AmqpKind[] All { get; } =
    [
        VirtualHosts,
        Users,
        new(
            "permissions",
            "permission",
            "permissions",
            [
                Host,
                User,
                Permission("Configure", "names that the user may declare and delete"),
                Permission("Write", "exchanges that the user may publish to, and queues that it may bind"),
                Permission("Read", "queues that the user may consume, and exchanges that it may bind to"),
            ]
        ),
        new(
            "topic-permissions",
            "topic permission",
            "topic permissions",
            [
                Host,
                User,
                Key("exchange", "Exchange", "The topic exchange."),
                Permission("Write", "routing keys that the user may publish with"),
                Permission("Read", "routing keys that the user may bind with"),
            ]
        ),
        Exchanges,
        Bindings,
        new("policies", "policy", "policies", PolicyFields),
        new("operator-policies", "operator policy", "operator policies", PolicyFields),
    ];

    [JsonIgnore]
    public bool IsPolicy => Id is "policies" or "operator-policies";

    private static AmqpField[] PolicyFields =>
        [
            Host,
            Name,
            new("pattern", "Pattern", "A regular expression for the names that it applies to.", AmqpFieldType.Pattern, Default: null),
            new(
                "definition",
                "Definition",
                "Settings such as max-length=1000,message-ttl=60000, or a JSON object.",
                AmqpFieldType.Table,
                Default: null
            ),
            Choice("apply-to", "Applies to", "all", "queues", "exchanges", "classic_queues", "quorum_queues"),
            new("priority", "Priority", "Only the matching policy with the highest priority applies.", Default: "0"),
        ];

    private static AmqpField Key(string name, string label, string help) => new(name, label, help, Default: null, IsKey: true);

    private static AmqpField Choice(string name, string label, params string[] values) =>
        new(name, label, $"{label}.", Default: values[0], Choices: values);

    private static AmqpField Limit(string what) =>
        new($"max-{what}", $"Max {what}", $"The maximum number of {what} in the cluster; empty for no limit.", AmqpFieldType.Limit);

    private static AmqpField Permission(string label, string what) =>
        new(label.ToLowerInvariant(), label, $"A regular expression for the {what}: .* for all, empty for none.", AmqpFieldType.Pattern);
}

/// <summary>A property of an AMQP resource. Its value is always text.</summary>
/// <param name="Name">Its name in the management API.</param>
/// <param name="Default">The value for a new resource; null if one is required.</param>
/// <param name="IsKey">Whether it identifies the resource.</param>
public sealed record AmqpField(
    string Name,
    string Label,
    string Help,
    AmqpFieldType Type = AmqpFieldType.Text,
    string? Default = "",
    bool IsKey = false,
    string[]? Choices = null
);

public enum AmqpFieldType
{
    Text,
    Pattern,

    /// <summary>A field table, written as a JSON object or as NAME=VALUE pairs.</summary>
    Table,

    /// <summary>A number in the <c>limits</c> object of the resource.</summary>
    Limit,

    /// <summary>A password, which can be set but is never listed.</summary>
    Password,
}
