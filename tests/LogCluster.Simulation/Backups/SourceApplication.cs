using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Backups;

/// <summary>
/// Starts or resumes the flows of the <see cref="BackupLedger"/>, and completes after the first commit. The flows continue.
/// </summary>
internal sealed class SourceApplication(ClusterWorkload workload, BackupLedger ledger) : AmqpActor(workload, "application")
{
    private readonly Copier _copier = new(workload, ledger);

    /// <summary>The factor by which the pauses between messages are longer, for a long scenario.</summary>
    public int Slowdown { get; set; } = 1;

    public override void Kill()
    {
        base.Kill();
        _copier.Kill();
    }

    protected override async Task RunAsync()
    {
        var copyCount = ledger.CopyCount;
        if (copyCount == 0)
            await DeclareAsync();
        _ = (ProduceAsync(), PublishAsync(), _copier.Start());
        while (ledger.CopyCount == copyCount)
            await Delay(100);
    }

    private async Task DeclareAsync()
    {
        await CreateTopicAsync(BackupLedger.Events, partitionCount: 1, Cluster.Ids.Count, ("cleanup.policy", "delete"));
        await CreateTopicAsync(BackupLedger.Latest, partitionCount: 1, Cluster.Ids.Count, ("cleanup.policy", "compact"));
        await CreateTopicAsync(BackupLedger.Copies, partitionCount: 2, Cluster.Ids.Count, ("cleanup.policy", "delete"));
        await RepeatAsync(async channel =>
        {
            await channel.DeclareExchangeAsync("letters", "fanout");
            await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await channel.BindAsync(await channel.DeclareAsync(BackupLedger.Dead), "letters");
            await channel.BindAsync(await channel.DeclareAsync(BackupLedger.Due), "later");
            await channel.DeclareAsync(
                "expiring",
                new() { ["x-message-ttl"] = Random.Next(50, 1_000), ["x-dead-letter-exchange"] = "letters" }
            );
        });
    }

    private async Task ProduceAsync()
    {
        for (var number = ledger.EventCount; ; number++, await Delay(Random.Next(100 * Slowdown)))
        {
            await ProduceAsync(PartitionsOf(BackupLedger.Events)[0], [new("", $"{number}")]);
            ledger.Add(BackupLedger.Events, number, NowMs);
            ledger.EventCount++;
            await ProduceAsync(PartitionsOf(BackupLedger.Latest)[0], [new($"{number % BackupLedger.KeyCount}", $"{number}")]);
            ledger.Add(BackupLedger.Latest, number, NowMs);
        }
    }

    private async Task PublishAsync()
    {
        await RepeatAsync(async channel =>
        {
            for (; ; await Delay(Random.Next(150 * Slowdown)))
            {
                var number = ++ledger.MessageCount;
                if (await channel.PublishAsync("", "expiring", $"{number}"))
                    ledger.Add(BackupLedger.Dead, number, NowMs);
                if (
                    await channel.PublishAsync(
                        "later",
                        "",
                        $"{number}",
                        new() { ["headers"] = new Table { ["x-delay"] = Random.Next(1, 2_000) } }
                    )
                )
                    ledger.Add(BackupLedger.Due, number, NowMs);
            }
        });
    }

    /// <summary>After any error it begins again as a new instance, which may copy an event twice.</summary>
    private sealed class Copier(ClusterWorkload workload, BackupLedger ledger) : RetryingClient(workload, BackupLedger.Group)
    {
        protected override async Task RunAsync()
        {
            for (; ; ForgetCoordinators(), await Delay(Random.Next(20, 200)))
            {
                var init = await AskAsync(
                    TransactionType,
                    Name,
                    new InitProducerIdRequest { TransactionalId = Name, TransactionTimeoutMs = 60_000 },
                    version: 5
                );
                for (var epoch = init is { ErrorCode: ErrorCode.None } ? init.ProducerEpoch : (short?)null; epoch is not null; )
                    epoch = await TryCopyAsync(init!.ProducerId, epoch.Value, commits: Random.Next(5) > 0);
            }
        }

        /// <summary>Returns the epoch of the next transaction.</summary>
        private async Task<short?> TryCopyAsync(long producerId, short epoch, bool commits)
        {
            while (ledger.CopyCount >= ledger.EventCount)
                await Delay(20);
            foreach (var id in PartitionsOf(BackupLedger.Copies))
            {
                using var batch = new RecordBatchBuilder
                {
                    ProducerId = producerId,
                    ProducerEpoch = epoch,
                    BaseSequence = 0,
                    IsTransactional = true,
                };
                if (!await TryProduceAsync(id, TextRecord.Write(batch, NowMs, [new("", $"{(commits ? ledger.CopyCount : -1)}")])))
                    return null;
            }

            var offsets = new TxnOffsetCommitRequest
            {
                TransactionalId = Name,
                GroupId = Name,
                ProducerId = producerId,
                ProducerEpoch = epoch,
                Topics = [new() { Name = BackupLedger.Events, Partitions = [new() { CommittedOffset = ledger.CopyCount + 1 }] }],
            };
            if (await AskAsync(GroupType, Name, offsets, version: 5) is not { Topics: [{ Partitions: [{ ErrorCode: ErrorCode.None }] }] })
                return null;
            var end = new EndTxnRequest
            {
                TransactionalId = Name,
                ProducerId = producerId,
                ProducerEpoch = epoch,
                Committed = commits,
            };
            if (await AskAsync(TransactionType, Name, end, version: 5) is not { ErrorCode: ErrorCode.None } ended)
                return null;
            if (commits)
                ledger.Add(BackupLedger.Copies, ledger.CopyCount++, NowMs);
            return ended.ProducerEpoch;
        }

        private async Task<bool> TryProduceAsync(TopicIdPartition id, byte[] records)
        {
            var request = new ProduceRequest
            {
                TransactionalId = Name,
                Acks = -1,
                TimeoutMs = 3_000,
                TopicData = [new() { TopicId = id.TopicId, PartitionData = [new() { Index = id.Partition, Records = records }] }],
            };
            var response = await RepeatAsync(() => LeaderOf(id), request, version: 13, _ => ErrorCode.None);
            if (response.Responses[0].PartitionResponses[0] is not { ErrorCode: ErrorCode.None } appended)
                return false;
            ledger.FirstCopies.TryAdd((ledger.CopyCount, id.Partition), appended.BaseOffset);
            return true;
        }
    }
}
