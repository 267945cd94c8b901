using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Reserves a JMS client id for one connection in the whole cluster. A node first claims the id in its own memory, and then asks all other
/// live nodes, so two claims cannot both succeed. The broker session is the lease: a fenced node closes these connections.
/// </summary>
internal sealed class ClientIdClaim(ClientSession session)
{
    /// <summary>How long a previous connection may take to finish closing.</summary>
    private const int HandoverMs = 1_000;
    private const int RetryPauseMsMax = 100;

    private (string VirtualHost, string ClientId) Key => (session.VirtualHost, session.ClientId);

    /// <summary>
    /// Whether Qpid JMS generated the client id from a random UUID. Such ids are the common case, and need no check with other nodes.
    /// </summary>
    private bool IsGenerated => session.ClientId.Split(':') is ["ID", var random, _] && Guid.TryParseExact(random, "D", out _);

    /// <summary>Claims the id. Returns false if it is in use, and throws <see cref="AmqpException"/> if that cannot be decided.</summary>
    public async Task<bool> TryAcquireAsync()
    {
        session.DependsOnNode |= !IsGenerated;
        for (var endMs = session.Node.MonotonicMs + HandoverMs; session.Node.MonotonicMs < endMs && !session.IsEnding; )
        {
            if (session.QueueFrontend.ClientIds.TryAdd(Key, session.Id) && (IsGenerated || !await IsUsedElsewhereAsync()))
                return true;
            Release();
            if (!await session.Node.PauseAsync(1 + (session.Node.NextRandom() % RetryPauseMsMax)))
                break;
        }

        return false;
    }

    public void Release() => session.QueueFrontend.ClientIds.TryRemove(new(Key, session.Id));

    private async Task<bool> IsUsedElsewhereAsync() =>
        await session.Waits.RetryAsync(() => new ClusterSurvey(session.QueueFrontend).TryFindClaimsAsync(Key), "the other brokers")
            is not [];
}
