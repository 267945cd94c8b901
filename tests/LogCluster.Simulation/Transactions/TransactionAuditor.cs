using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// After the repair: waits until no transaction is open, then reads all partitions from every replica, and the offsets of every group. The
/// last stable offset must not stay behind.
/// </summary>
internal sealed class TransactionAuditor(ClusterWorkload workload, TransactionLedger ledger, string name, IReadOnlyList<string> groups)
    : CommittedClient(workload, ledger, name)
{
    private const short ListVersion = 1;
    private const int PauseMs = 200;

    /// <summary>Abandoned transactions time out, and a new coordinator may have to read its log first.</summary>
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(60);

    /// <summary>It reads each replica.</summary>
    protected override bool UsesGateway => false;

    protected override async Task RunAsync()
    {
        foreach (var node in Cluster.Ids)
            await WaitAsync(() => FindOpenAsync(node));
        var lists = new List<IReadOnlyList<long>>();
        foreach (var partition in Partitions)
        {
            var placement = Cluster.Truth.Find(partition.Topic.Id, partition.Index)
                ?? throw History.Fail($"{partition} is not in the metadata");
            var (end, list) = await ReadAllAsync(partition, placement.Leader.Value, 0);
            lists.Add(list);
            foreach (var replica in placement.Replicas.Where(replica => replica != placement.Leader))
            {
                if (!(await ReadAllAsync(partition, replica.Value, end)).Elements.SequenceEqual(list))
                    throw History.Fail($"{partition}: consumers of replicas {placement.Leader} and {replica} see other records");
            }
        }

        Ledger.Check(lists, Workload.World.Now);
        foreach (var group in groups)
            await WaitAsync(async () => await FetchOffsetAsync(group) is null ? $"group {group} has no stable offset" : null);
    }

    /// <summary>Waits until a check finds no more problem.</summary>
    private async Task WaitAsync(Func<Task<string?>> check)
    {
        var began = Workload.World.Now;
        while (await check() is { } problem)
        {
            if (Workload.World.Now - began > WaitMax)
                throw History.Fail($"{WaitMax.TotalSeconds} virtual seconds after the repair, {problem}");
            await Delay(PauseMs);
        }
    }

    private async Task<string?> FindOpenAsync(int node)
    {
        try
        {
            using var response = await CallAsync(
                node,
                new ListTransactionsRequest { StateFilters = ["Ongoing", "PrepareCommit", "PrepareAbort"] },
                ListVersion,
                RequestTimeout
            );
            return response.Body switch
            {
                { ErrorCode: not ErrorCode.None } failed => $"node {node} does not list its transactions: {failed.ErrorCode}",
                { TransactionStates: [var open, ..] } => $"transaction {open.TransactionalId} is in state {open.TransactionState}",
                _ => null,
            };
        }
        catch (IOException e)
        {
            return $"node {node} does not list its transactions: {e.Message}";
        }
    }

    /// <param name="until">The end of the leader's log, which a follower may learn a little later.</param>
    private async Task<(long End, IReadOnlyList<long> Elements)> ReadAllAsync(PartitionHistory partition, int node, long until)
    {
        var (offset, elements) = (0L, new List<long>());
        await WaitAsync(async () =>
        {
            while (await ReadAsync(node, partition, offset) is { } read)
            {
                elements.AddRange(read.Elements.Select(found => found.Element));
                if (read.Next == offset)
                {
                    return offset == read.HighWatermark && offset >= until
                        ? null
                        : $"the last stable offset of {partition} on node {node} is {read.LastStableOffset}, "
                            + $"below the high watermark {Math.Max(until, read.HighWatermark)}";
                }

                offset = read.Next;
            }

            return $"node {node} does not serve {partition}";
        });
        return (offset, elements);
    }
}
