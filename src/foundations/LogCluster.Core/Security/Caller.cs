namespace LogCluster.Core.Security;

/// <summary>
/// The sender of a request, as ACLs, quotas and the audit log see it. It stays the same when a request is forwarded. Immutable.
/// </summary>
/// <param name="Host">The numeric address of the client.</param>
public sealed record Caller(Principal Principal, string Host)
{
    private const string HostMark = " at ";

    /// <summary>The client authenticated with a delegation token, so it may not obtain or renew tokens (KIP-48).</summary>
    public bool IsTokenAuthenticated { get; init; }

    /// <summary>Creates the caller for a client that has presented neither credentials nor a certificate.</summary>
    public static Caller Anonymous(string host) => new(Principal.Anonymous, host);

    /// <summary>
    /// Parses the <see cref="ToString"/> format, which nodes use to store and send a caller. Returns null for invalid text.
    /// </summary>
    public static Caller? TryParse(string? text) =>
        text?.LastIndexOf(HostMark, StringComparison.Ordinal) is >= 0 and var at && Principal.TryParse(text[..at]) is { } principal
            ? new(principal, text[(at + HostMark.Length)..])
            : null;

    public override string ToString() => $"{Principal}{HostMark}{Host}";
}

/// <summary>A user as Kafka names it, such as <c>User:alice</c>.</summary>
public sealed record Principal(string Type, string Name)
{
    public const string UserType = "User";

    public static Principal Anonymous { get; } = User("ANONYMOUS");

    public static Principal User(string name) => new(UserType, name);

    /// <summary>Reads TYPE:NAME; null for a text without a colon.</summary>
    public static Principal? TryParse(string text) => text.Split(':', 2) is [var type, var name] ? new Principal(type, name) : null;

    public override string ToString() => $"{Type}:{Name}";
}
