namespace LogCluster.Security.Settings;

/// <summary>A Kafka security protocol, which specifies whether a listener uses TLS and SASL.</summary>
/// <param name="Code">The protocol's numeric id in Kafka node registrations.</param>
public sealed record SecurityProtocol(string Name, short Code, bool HasTls, bool HasSasl)
{
    public static SecurityProtocol Plaintext { get; } = new("PLAINTEXT", 0, HasTls: false, HasSasl: false);

    public static IReadOnlyList<SecurityProtocol> All { get; } =
    [
        Plaintext,
        new("SSL", 1, HasTls: true, HasSasl: false),
        new("SASL_PLAINTEXT", 2, HasTls: false, HasSasl: true),
        new("SASL_SSL", 3, HasTls: true, HasSasl: true),
    ];

    public static SecurityProtocol? Find(string name) =>
        All.FirstOrDefault(protocol => protocol.Name.Equals(name, StringComparison.OrdinalIgnoreCase));

    public override string ToString() => Name;
}
