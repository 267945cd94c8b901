using LogCluster.Core.Security;
using LogCluster.Networking;

namespace LogCluster.Node.Authorization;

/// <summary>
/// The sender of one request, in any protocol. A protocol only says who asks; the node's services look up its permissions and its quotas.
/// </summary>
/// <param name="Caller">For a forwarded request this is the client, while the connection is that of its broker.</param>
/// <param name="ClientId">The name that the client gave itself. A quota may apply to it.</param>
/// <param name="Request">The name of the request, for the audit log.</param>
/// <param name="Connection">The node mutes it while the client is above a quota.</param>
public readonly record struct Client(Caller Caller, string? ClientId, string Request, Connection Connection)
{
    /// <summary>The request is a part of one whose bytes a gateway charges to the quotas.</summary>
    public bool IsPaid { get; init; }

    /// <summary>The client as quotas see it.</summary>
    public QuotaEntity Entity => Sender.Entity;

    public Sender Sender => new(Caller, ClientId, Request);
}

/// <summary>A <see cref="Client"/> without its connection, or the owner of work that the node does later.</summary>
/// <param name="Request">The name of the request or the work, for the audit log.</param>
public readonly record struct Sender(Caller Caller, string? ClientId, string Request)
{
    public QuotaEntity Entity => new(Caller.Principal.Name, ClientId ?? "");

    /// <summary>The sender of standing work; null if that has no owner.</summary>
    public static Sender? Of(Caller? owner, string work) => owner is null ? null : new(owner, ClientId: null, work);
}
