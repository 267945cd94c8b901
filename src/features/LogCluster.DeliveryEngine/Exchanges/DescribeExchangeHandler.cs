using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Records;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Serves DescribeExchange: the message counts, wait reasons and pending messages of exchange partitions. Thread-safe.</summary>
public sealed class DescribeExchangeHandler(PartitionFinder finder, ExchangeTable exchanges, InvalidRecords invalid)
{
    /// <summary>The maximum number of pending messages in one response.</summary>
    private const int ListedMax = 100_000;

    /// <summary>Reports each requested partition once. Requires READ on the topic.</summary>
    public async Task<RpcResult<DescribeExchangeResponse>> HandleAsync(DescribeExchangeRequest request, RpcContext context)
    {
        // Only administrators read a RocketMQ exchange, but its counts reveal no message.
        var wantsCounts = request.PendingMax <= 0 && TopicKinds.SuggestedBy(request.Topic) == TopicKind.RocketMqDelay;
        if (context.Access.Check(wantsCounts ? AclOperation.Describe : AclOperation.Read, Resource.Topic(request.Topic)) is { } denial)
            return denial;
        var (topic, response) = (TopicKey.Named(request.Topic), new DescribeExchangeResponse());
        foreach (var index in request.Partitions.Distinct())
        {
            var partition = finder.Find(topic, index);
            var error = partition?.Reading.Check(LeaderEpoch.None, alsoFollower: true) ?? finder.WhyMissing(topic, index);
            var pendingMax = Math.Clamp(request.PendingMax, 0, ListedMax / request.Partitions.Count);
            var report =
                error == ErrorCode.None && exchanges.Find(partition!) is { } driver
                    ? await driver.ReportAsync(pendingMax, request.PendingId)
                    : null;
            if (error == ErrorCode.None && report is null)
                error = ErrorCode.NotLeaderOrFollower;
            // The reason may quote a header, so it requires READ.
            if (report is not null && !wantsCounts && invalid.LastOf(partition!) is { } rejection)
                (report.RejectedAtMs, report.RejectionReason) = (rejection.TimeMs, rejection.Reason);
            response.Partitions.Add(
                new()
                {
                    Index = index,
                    ErrorCode = error,
                    Report = VersionPrefix.Encode(report),
                }
            );
        }

        return response;
    }
}
