namespace LogCluster.Node.Settings;

/// <summary>
/// Describes a port that a feature opens. Settings validation, authentication, <c>logcluster dev</c> and the test cluster iterate over the
/// kinds that the modules declare. Immutable.
/// </summary>
/// <param name="Key">
/// The setting. It lists entries of the form NAME://host:port, where NAME is the Kafka listener whose TLS settings and users apply.
/// </param>
/// <param name="DefaultPort">The port in <c>logcluster dev</c>. Other nodes open the port only if the setting is present.</param>
/// <param name="Purpose">What the port serves, for messages, such as "AMQP clients".</param>
public sealed record ListenerKind(string Key, int DefaultPort, string Purpose)
{
    /// <summary>Whether the HTTP server opens the port instead of the broker. The setting is then one <c>host:port</c>.</summary>
    public bool IsHttp { get; init; }

    /// <summary>The listener kind that this kind depends on, which must be declared first; null for none.</summary>
    public ListenerKind? Requires { get; init; }

    /// <summary>Whether only a cluster requires the port, so that a single development node does not open it.</summary>
    public bool IsForClusters { get; init; }

    /// <summary>Whether the setting enables a feature that must run on all brokers or on none.</summary>
    public bool IsClusterWide { get; init; }

    /// <summary>The environment variable that overrides the port in <c>logcluster dev</c>; null for none.</summary>
    public string? PortVariable { get; init; }

    /// <summary>The line that <c>logcluster dev</c> prints, with the placeholders {address} and {credentials}.</summary>
    public string Advice { get; init; } = $"{Purpose} connect to {{address}}";
}
