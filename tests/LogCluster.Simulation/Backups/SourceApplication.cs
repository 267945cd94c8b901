using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Backups;

/// <summary>Sets up the flows of the <see cref="BackupLedger"/>, and completes when a restore point has them. They never end.</summary>
internal sealed class SourceApplication(ClusterWorkload workload, BackupLedger ledger) : PointWaiter(workload, "application")
{
    protected override async Task RunAsync()
    {
        await CreateAsync(BackupLedger.Events, 1, "delete");
        await CreateAsync(BackupLedger.Latest, 1, "compact");
        await CreateAsync(BackupLedger.Copies, 2, "delete");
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
        var copier = new Copier(Shared, ledger);
        _ = (ProduceAsync(), PublishAsync(), copier.Start(), new PointAudit(Shared, ledger).Start());
        while (!copier.HasCommitted)
            await Delay(100);
        await base.RunAsync();
    }

    private async Task CreateAsync(string topic, int partitions, string policy)
    {
        var wanted = new CreateTopicsRequest.CreatableTopic
        {
            Name = topic,
            NumPartitions = partitions,
            ReplicationFactor = (short)Cluster.Ids.Count,
            Configs = [new() { Name = "cleanup.policy", Value = policy }],
        };
        await RepeatAsync(AnyNode, new CreateTopicsRequest { Topics = [wanted] }, version: 7, _ =>
            Cluster.Truth.Newest.FindTopic(topic) is null ? ErrorCode.UnknownTopicOrPartition : ErrorCode.None
        );
    }

    private async Task ProduceAsync()
    {
        for (var number = 0; ; number++, await Delay(Random.Next(100)))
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
        var number = 0;
        await RepeatAsync(async channel =>
        {
            for (; ; await Delay(Random.Next(150)))
            {
                if (await channel.PublishAsync("", "expiring", $"{++number}"))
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
        private int _next;

        public bool HasCommitted => _next > 0;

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
            while (_next >= ledger.EventCount)
                await Delay(5);
            foreach (var id in PartitionsOf(BackupLedger.Copies))
            {
                using var batch = new RecordBatchBuilder
                {
                    ProducerId = producerId,
                    ProducerEpoch = epoch,
                    BaseSequence = 0,
                    IsTransactional = true,
                };
                if (!await TryProduceAsync(id, TextRecord.Write(batch, NowMs, [new("", $"{(commits ? _next : -1)}")])))
                    return null;
            }

            var offsets = new TxnOffsetCommitRequest
            {
                TransactionalId = Name,
                GroupId = Name,
                ProducerId = producerId,
                ProducerEpoch = epoch,
                Topics = [new() { Name = BackupLedger.Events, Partitions = [new() { CommittedOffset = _next + 1 }] }],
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
                ledger.Add(BackupLedger.Copies, _next++, NowMs);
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
            ledger.FirstCopies.TryAdd((_next, id.Partition), appended.BaseOffset);
            return true;
        }
    }
}
