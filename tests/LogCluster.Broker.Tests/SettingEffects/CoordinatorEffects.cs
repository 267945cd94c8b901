using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>The effects of the keys for groups and transactions.</summary>
internal static class CoordinatorEffects
{
    private const string Offsets = "__consumer_offsets";
    private const string ShareStates = "__share_group_state";
    private const string Transactions = "__transaction_state";

    private const string OffsetsCheck = "offsets.retention.check.interval.ms";
    private const string IdCheck = "transaction.remove.expired.transaction.cleanup.interval.ms";

    public static IEnumerable<KeyEffect> All =>
        [
            new("group.initial.rebalance.delay.ms", "3000", JoinSecondsAsync, 3),
            new("group.min.session.timeout.ms", "20000", trial => JoinAsync(trial, members: 1), ErrorCode.InvalidSessionTimeout),
            new("group.max.session.timeout.ms", "8000", trial => JoinAsync(trial, members: 1), ErrorCode.InvalidSessionTimeout),
            new("group.max.size", "1", trial => JoinAsync(trial, members: 2), ErrorCode.GroupMaxSizeReached),
            new(
                "offset.metadata.max.bytes",
                "1",
                async trial => await CommitAsync(trial, trial.NewName()),
                ErrorCode.OffsetMetadataTooLarge
            ),
            new("offsets.retention.minutes", "1", ForgetsOffsetAsync, true, $"{OffsetsCheck}=1000"),
            new(OffsetsCheck, "1000", ForgetsOffsetAsync, true, "offsets.retention.minutes=1"),
            new("offsets.topic.num.partitions", "3", Shape(Offsets, topic => topic.Partitions.Count), 3),
            new("offsets.topic.replication.factor", "1", Shape(Offsets, topic => topic.Partitions[0].Replicas.Length), 1)
            {
                Replicas = [1, 2],
            },
            new("offsets.topic.segment.bytes", "2000000", Setting(Offsets, "segment.bytes"), "2000000"),
            new("transaction.max.timeout.ms", "1000", InitAsync, ErrorCode.InvalidTransactionTimeout),
            new("transactional.id.expiration.ms", "1000", ForgetsIdAsync, true, $"{IdCheck}=1000"),
            new(IdCheck, "1000", ForgetsIdAsync, true, "transactional.id.expiration.ms=1000"),
            new("transaction.abort.timed.out.transaction.cleanup.interval.ms", "3600000", StateAfterTimeoutAsync, "Ongoing"),
            new("transaction.partition.verification.enable", "false", ProduceWithoutAddingAsync, ErrorCode.None),
            new("transaction.state.log.num.partitions", "3", Shape(Transactions, topic => topic.Partitions.Count), 3),
            new("transaction.state.log.replication.factor", "1", Shape(Transactions, topic => topic.Partitions[0].Replicas.Length), 1)
            {
                Replicas = [1, 2],
            },
            new("transaction.state.log.segment.bytes", "2000000", Setting(Transactions, "segment.bytes"), "2000000"),
            new("transaction.state.log.min.isr", "2", Setting(Transactions, "min.insync.replicas"), "2"),
            new("share.coordinator.state.topic.num.partitions", "3", Shape(ShareStates, topic => topic.Partitions.Count), 3),
            new(
                "share.coordinator.state.topic.replication.factor",
                "1",
                Shape(ShareStates, topic => topic.Partitions[0].Replicas.Length),
                1
            )
            {
                Replicas = [1, 2],
            },
            new("share.coordinator.state.topic.segment.bytes", "2000000", Setting(ShareStates, "segment.bytes"), "2000000"),
            new("share.coordinator.state.topic.min.isr", "1", Setting(ShareStates, "min.insync.replicas"), "1"),
        ];

    private static Task<object> JoinAsync(Trial trial, int members) =>
        trial.UseAsync<object>(async connection =>
        {
            var group = trial.NewName();
            await connection.FindCoordinatorAsync(group);
            if (members > 1)
                await connection.JoinAloneAsync(group);
            return (await connection.JoinAsync(GroupRequests.Join(group))).ErrorCode;
        });

    private static async Task<object> JoinSecondsAsync(Trial trial)
    {
        var startedMs = trial.NowMs;
        await JoinAsync(trial, members: 1);
        return (int)(trial.NowMs - startedMs) / 1000;
    }

    private static Task<ErrorCode> CommitAsync(Trial trial, string group) =>
        trial.UseAsync(async connection =>
        {
            await connection.FindCoordinatorAsync(group);
            return (await connection.CallAsync(GroupRequests.Commit(group, 9, Trial.Topic, Uuid.Zero, (0, 5)), 9))
                .Topics[0]
                .Partitions[0]
                .ErrorCode;
        });

    private static async Task<object> ForgetsOffsetAsync(Trial trial)
    {
        var group = trial.NewName();
        Assert.Equal(ErrorCode.None, await CommitAsync(trial, group));
        await trial.WaitAsync(70);
        return (await trial.UseAsync(connection => connection.CommittedAsync(group))).Length == 0;
    }

    private static Probe Shape(string name, Func<TopicImage, object> measure) =>
        async trial => measure((await CreateInternalTopicsAsync(trial)).FindTopic(name)!);

    private static Probe Setting(string name, string key) =>
        async trial => (await CreateInternalTopicsAsync(trial)).ConfigsOf(ConfigResource.Topic(name)).GetValueOrDefault(key, "inherited");

    private static async Task<MetadataImage> CreateInternalTopicsAsync(Trial trial)
    {
        foreach (var type in (sbyte[])[0, 1, 2])
            await trial.CallAsync(
                new FindCoordinatorRequest { KeyType = type, CoordinatorKeys = [$"any:{Uuid.MetadataTopic}:0"] },
                version: 6
            );
        await trial.WaitAsync(1);
        return trial.Cluster.Image;
    }

    private static async Task<object> InitAsync(Trial trial)
    {
        await CreateInternalTopicsAsync(trial);
        return (await trial.CallAsync(TransactionRequests.Init(trial.NewName()), TransactionRequests.InitVersion)).ErrorCode;
    }

    private static Task<object> ForgetsIdAsync(Trial trial) =>
        trial.UseAsync<object>(async connection =>
        {
            var producer = await connection.InitAsync(trial.NewName());
            await trial.WaitAsync(10);
            return await connection.StateAsync(producer.TransactionalId) != "Empty";
        });

    private static Task<object> StateAfterTimeoutAsync(Trial trial) =>
        trial.UseAsync<object>(async connection =>
        {
            var producer = await connection.InitAsync(trial.NewName());
            await connection.CallAsync(TransactionRequests.Produce(12, producer, Trial.Topic, Uuid.Zero, "a"), version: 12);
            await trial.WaitAsync(90);
            return await connection.StateAsync(producer.TransactionalId);
        });

    /// <summary>Up to version 11 a producer must add the partition to its transaction first.</summary>
    private static Task<object> ProduceWithoutAddingAsync(Trial trial) =>
        trial.UseAsync<object>(async connection =>
        {
            var producer = await connection.InitAsync(trial.NewName());
            return (await connection.CallAsync(TransactionRequests.Produce(11, producer, Trial.Topic, Uuid.Zero, "a"), 11))
                .Only()
                .ErrorCode;
        });
}
