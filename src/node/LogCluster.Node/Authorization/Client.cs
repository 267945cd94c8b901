using LogCluster.Core.Security;
using LogCluster.Networking;

namespace LogCluster.Node.Authorization;

/// <summary>
/// The sender of one request, in any protocol. The protocol only identifies the sender; the node's services look up its permissions and
/// quotas.
/// </summary>
/// <param name="Caller">For a forwarded request this is the client, while the connection is that of its broker.</param>
/// <param name="ClientId">The name that the client gave itself. A quota may apply to it.</param>
/// <param name="Request">The name of the request, for the audit log.</param>
/// <param name="Connection">The node mutes it while the client is above a quota.</param>
public readonly record struct Client(Caller Caller, string? ClientId, string Request, Connection Connection)
{
    /// <summary>Whether this request is part of a larger request whose bytes a gateway charges to the quotas.</summary>
    public bool IsPaid { get; init; }

    /// <summary>The user and client id that select the client's quotas.</summary>
    public QuotaEntity Entity => Sender.Entity;

    public Sender Sender => new(Caller, ClientId, Request);
}

/// <summary>
/// The identity that an operation runs as: a <see cref="Client"/> without its connection, or the owner of background work.
/// </summary>
/// <param name="Request">The name of the request or the work, for the audit log.</param>
public readonly record struct Sender(Caller Caller, string? ClientId, string Request)
{
    public QuotaEntity Entity => new(Caller.Principal.Name, ClientId ?? "");

    /// <summary>Returns the sender for background work that runs on behalf of an owner; null if there is no owner.</summary>
    public static Sender? Of(Caller? owner, string work) => owner is null ? null : new(owner, ClientId: null, work);
}
