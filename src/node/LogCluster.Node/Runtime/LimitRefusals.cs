using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Core.Security;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Runtime;

/// <summary>Logs and counts rejections caused by tenant limits, because many responses have no field for the reason. Thread-safe.</summary>
/// <param name="refusals">Null on a node that measures nothing.</param>
public sealed partial class LimitRefusals(ILogger logger, Counter<long>? refusals)
{
    public void Report(TenantLimit limit)
    {
        refusals?.Add(1, new KeyValuePair<string, object?>("quota", limit.Key));
        LogLimitReached(logger, limit.Refusal.Message!);
    }

    /// <summary>Logs that a request was rejected because its user's share of the group memory pool is exhausted.</summary>
    public void ReportGroupMemory(string groupId) => LogGroupMemoryShort(logger, Excerpt.Of(groupId));

    [LoggerMessage(
        EventId = EventIds.GroupMemoryShort,
        Level = LogLevel.Warning,
        Message = "Rejected a request for group {Group}, because its user has exhausted its share of the group memory pool"
    )]
    private static partial void LogGroupMemoryShort(ILogger logger, string group);

    [LoggerMessage(
        EventId = EventIds.LimitReached,
        Level = LogLevel.Warning,
        Message = "Rejected a request that exceeds a tenant limit; to raise the limit, use logctl quotas set. {Reason}"
    )]
    private static partial void LogLimitReached(ILogger logger, string reason);
}
