using System.Globalization;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Chaos.Nodes;
using LogCluster.Protocol;
using Node = LogCluster.Chaos.Nodes.Node;

namespace LogCluster.Chaos.Faults;

/// <summary>
/// Administrative changes under load. A change is a fault without a duration. The cluster may refuse it while it is busy with another one.
/// </summary>
internal static class Administration
{
    private const int TimeoutMs = 10_000;

    /// <summary>Errors of a retry after a success whose response was lost, and of a change to a topic that does not exist.</summary>
    private static readonly ErrorCode[] NothingToDo =
    [
        ErrorCode.TopicAlreadyExists,
        ErrorCode.UnknownTopicOrPart,
        ErrorCode.InvalidPartitions,
    ];

    public static Fault Create(Cluster cluster, string topic, int partitions) =>
        Change("topic created", topic, () => RetryAsync(cluster, admin => admin.CreateTopicsAsync([
                    new TopicSpecification
                    {
                        Name = topic,
                        NumPartitions = partitions,
                        ReplicationFactor = Cluster.Size,
                    },
                ])));

    public static Fault Delete(Cluster cluster, string topic) =>
        Change("topic deleted", topic, () => RetryAsync(cluster, admin => admin.DeleteTopicsAsync([topic])));

    public static Fault Grow(Cluster cluster, string topic, int partitions) =>
        Change($"grown to {partitions} partitions", topic, () =>
            RetryAsync(cluster, admin =>
                admin.CreatePartitionsAsync([new PartitionsSpecification { Topic = topic, IncreaseTo = partitions }])
            )
        );

    public static Fault Configure(Cluster cluster, string topic, string key, long value) => Change($"{key}={value}", topic, () =>
        {
            var resource = new ConfigResource { Type = ResourceType.Topic, Name = topic };
            var entry = new ConfigEntry
            {
                Name = key,
                Value = value.ToString(CultureInfo.InvariantCulture),
                IncrementalOperation = AlterConfigOpType.Set,
            };
            return RetryAsync(cluster, admin => admin.IncrementalAlterConfigsAsync(new() { [resource] = [entry] }));
        });

    /// <summary>Gives a partition these replicas, the first of them as its preferred leader.</summary>
    public static Fault Move(Cluster cluster, string topic, int partition, int[] replicas) =>
        Change($"moved to {string.Join(", ", replicas)}", $"{topic}-{partition}", () => RetryAsync(async () =>
            {
                var response = await Quorum.RequestAsync(
                    cluster,
                    new AlterPartitionReassignmentsRequest
                    {
                        TimeoutMs = TimeoutMs,
                        Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = partition, Replicas = [.. replicas] }] }],
                    },
                    version: 1
                );
                return response.ErrorCode != Core.ErrorCode.None ? response.ErrorCode : response.Responses[0].Partitions[0].ErrorCode;
            }));

    /// <summary>Where the preferred leader leads already, there is nothing to do.</summary>
    public static Fault ElectPreferredLeaders(Cluster cluster) => Change("leaders elected", "all partitions", () => RetryAsync(async () =>
                (
                    await Quorum.RequestAsync(
                        cluster,
                        new ElectLeadersRequest
                        {
                            ElectionType = 0,
                            TopicPartitions = null,
                            TimeoutMs = TimeoutMs,
                        },
                        version: 2
                    )
                ).ErrorCode
            ));

    /// <summary>Removes a controller from the quorum. It joins again at its next start, so the fault ends with a restart.</summary>
    public static Fault RemoveVoter(Cluster cluster, Node node)
    {
        return new("controller removed", $"{node}", TimeSpan.Zero, () => RetryAsync(RemoveAsync), RestartAsync);

        async Task<Core.ErrorCode> RemoveAsync()
        {
            var voters = (await Quorum.DescribeAsync(cluster))?.CurrentVoters ?? [];
            if (voters.Find(voter => voter.ReplicaId == node.Id) is not { } former)
            {
                return Core.ErrorCode.None;
            }

            var request = new RemoveRaftVoterRequest
            {
                ClusterId = null,
                VoterId = node.Id,
                VoterDirectoryId = former.ReplicaDirectoryId,
            };
            return (await Quorum.RequestAsync(cluster, request, version: 0)).ErrorCode;
        }

        async Task RestartAsync()
        {
            await node.TerminateAsync();
            await node.StartAsync();
        }
    }

    private static Fault Change(string name, string target, Func<Task> change) =>
        new(name, target, TimeSpan.Zero, change, () => Task.CompletedTask);

    /// <summary>Retries until the call succeeds or has nothing to do.</summary>
    private static Task RetryAsync(Cluster cluster, Func<IAdminClient, Task> call)
    {
        return Wait.RetryAsync(CallAsync, e => e is KafkaException, goal: "a change");

        async Task CallAsync()
        {
            using var admin = StockClient.Admin(cluster.Bootstrap);
            try
            {
                await call(admin);
            }
            catch (KafkaException e) when (CodesOf(e).All(NothingToDo.Contains))
            {
                // The cluster is as the call wants it.
            }
        }
    }

    /// <summary>Retries until the cluster accepts a request, which returns its error.</summary>
    private static Task RetryAsync(Func<Task<Core.ErrorCode>> call) => Wait.ForAsync(call, error => error == Core.ErrorCode.None);

    private static IEnumerable<ErrorCode> CodesOf(KafkaException fault) =>
        fault switch
        {
            CreateTopicsException create => create.Results.Select(result => result.Error.Code),
            DeleteTopicsException delete => delete.Results.Select(result => result.Error.Code),
            CreatePartitionsException grow => grow.Results.Select(result => result.Error.Code),
            IncrementalAlterConfigsException alter => alter.Results.Select(result => result.Error.Code),
            _ => [fault.Error.Code],
        };
}
