using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Admits one connection and its channels under the <see cref="AmqpLimits"/>. The other nodes are asked for their counts only if a limit is
/// set. Clients that arrive at several nodes at the same moment may exceed a limit together, as in RabbitMQ. Thread-safe.
/// </summary>
internal sealed class SessionAdmission(QueueFrontend frontend, string user, string virtualHost)
{
    private volatile bool _isOpen;
    private int _channelCount;

    private CatalogKey OfHost => new(CatalogKind.Limit, "", virtualHost, AmqpLimits.Connections);

    private CatalogKey OfUser => new(CatalogKind.Limit, user, "", AmqpLimits.Connections);

    private CatalogKey OfChannels => OfUser with { Name = AmqpLimits.Channels };

    /// <summary>Returns this node's usage of a connection or channel limit.</summary>
    public static int UsageOf(CatalogKey limit, QueueFrontend frontend) =>
        frontend.Connections.All.Sum(open => open.Admission.UsageOf(limit));

    /// <summary>
    /// Admits the connection and counts it towards the connection limits. Throws <see cref="AmqpException"/> if its user or virtual host is
    /// at the limit.
    /// </summary>
    public Task OpenAsync() => AdmitAsync([OfHost, OfUser], () => _isOpen = true);

    /// <summary>
    /// Admits a channel and counts it towards the channel limit. Throws <see cref="AmqpException"/> if the user is at the limit.
    /// </summary>
    public Task OpenChannelAsync() => AdmitAsync([OfChannels], () => Interlocked.Increment(ref _channelCount));

    public void CloseChannel() => Interlocked.Decrement(ref _channelCount);

    public void Close() => _isOpen = false;

    private int UsageOf(CatalogKey limit) =>
        !_isOpen ? 0
        : limit == OfChannels ? Volatile.Read(ref _channelCount)
        : limit == OfHost || limit == OfUser ? 1
        : 0;

    private async Task AdmitAsync(CatalogKey[] keys, Action admit)
    {
        List<(CatalogKey Key, long Limit, int Elsewhere)> limits = [];
        foreach (var key in keys)
        {
            if (AmqpLimits.Find(frontend.Node.Image, key) is { } limit)
                limits.Add((key, limit, await new ClusterSurvey(frontend).UsageElsewhereAsync(key)));
        }
        lock (frontend.AdmissionLock)
        {
            foreach (var (key, limit, elsewhere) in limits)
            {
                var subject = key == OfHost ? $"vhost '{virtualHost}'" : $"user '{user}'";
                if (elsewhere + UsageOf(key, frontend) >= limit)
                    throw new AmqpException(ReplyCode.NotAllowed, $"{subject} has reached its {key.Name} limit ({limit})");
            }
            admit();
        }
    }
}
