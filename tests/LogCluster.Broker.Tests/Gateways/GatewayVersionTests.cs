using System.Collections;
using LogCluster.Broker.Tests.Support;
using LogCluster.Comparison.Responses;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Golden.Messages;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>Sends every advertised version of every API through a node that is neither the leader nor the coordinator.</summary>
public sealed class GatewayVersionTests
{
    private const int Owner = 2;

    private static readonly Lazy<Dictionary<(ApiKey Key, short Version), ErrorCode[]>> Direct = new(() =>
        ErrorsOf(cluster => cluster.ConnectAsync(Owner))
    );

    [Fact]
    public void The_gateway_returns_the_errors_of_a_direct_connection() =>
        AssertAll(cluster => cluster.ConnectGatewayAsync(), (direct, routed) => direct.SequenceEqual(routed));

    [Fact]
    public void An_unreachable_broker_causes_only_retriable_errors() =>
        AssertAll(
            cluster =>
            {
                cluster.CutGatewayFrom(Owner);
                return cluster.ConnectGatewayAsync();
            },
            (direct, routed) => routed.Except(direct).All(error => error.IsRetriable())
        );

    private static void AssertAll(Func<TestCluster, Task<TestConnection>> connect, Func<ErrorCode[], ErrorCode[], bool> isExpected)
    {
        var unexpected = ErrorsOf(connect)
            // The gateway always rejects this API, because the request names no broker.
            .Where(one => one.Key.Key != ApiKey.AlterReplicaLogDirs && !isExpected(Direct.Value[one.Key], one.Value))
            .Select(one => $"{one.Key}: [{string.Join(' ', one.Value)}], directly [{string.Join(' ', Direct.Value[one.Key])}]")
            .ToList();
        Assert.True(unexpected is [], string.Join('\n', unexpected));
    }

    /// <summary>Sends all requests to a new cluster, each on its own connection, and returns the errors of each response.</summary>
    private static Dictionary<(ApiKey Key, short Version), ErrorCode[]> ErrorsOf(Func<TestCluster, Task<TestConnection>> connect)
    {
        var errors = new Dictionary<(ApiKey, short), ErrorCode[]>();
        Run(
            async (cluster, client) =>
            {
                // Gateways serve the share state APIs locally, so neither of the two nodes may coordinate.
                var shareState = Requests.CreateTopic(SystemTopic.ShareState.Name, partitions: -1);
                (shareState.Topics[0].ReplicationFactor, shareState.Topics[0].Assignments) = (-1, [new() { BrokerIds = [3, Owner, 1] }]);
                await client.CallAsync(shareState, Requests.CreateTopicsVersion);
                await client.FindCoordinatorAsync("a");
                await client.FindTransactionsAsync("a");
                await cluster.PassAsync(2);
                foreach (
                    var api in (await client.CallAsync(new ApiVersionsRequest(), 0)).ApiKeys.OrderBy(one =>
                        one.ApiKey == (short)ApiKey.DeleteTopics
                    )
                )
                {
                    var key = (ApiKey)api.ApiKey;
                    // Produce advertises versions that no broker accepts (KAFKA-18659).
                    for (var version = ApiVersions.Get(key).LowestVersion; version <= api.MaxVersion; version++)
                    {
                        using var connection = await connect(cluster);
                        var response = await connection.CallRawAsync(new SampleRequest(cluster.Image, key, version).Build());
                        errors[(key, version)] = [.. ErrorsIn(Decode(response, key, version)).Except([ErrorCode.None]).Order()];
                        await cluster.PassAsync(0.1);
                    }
                }
            }
        );
        return errors;
    }

    private static IMessage Decode(byte[] bytes, ApiKey key, short version)
    {
        var reader = new WireReader(bytes);
        _ = ResponseHeader.Read(ref reader, key, version);
        var response = MessageType.Find($"{key}Response")!.Read(ref reader, version);
        Assert.False(reader.Failed);
        return response;
    }

    private static IEnumerable<ErrorCode> ErrorsIn(object? value) =>
        value switch
        {
            ErrorCode error => [error],
            IList list => list.Cast<object>().SelectMany(ErrorsIn),
            not null when ResponseLines.IsPart(value) => ResponseLines.FieldsOf(value).SelectMany(one => ErrorsIn(one.GetValue(value))),
            _ => [],
        };

    /// <summary>Builds a request with one entry per list, for a partition, a group and a transaction on <see cref="Owner"/>.</summary>
    private sealed class SampleRequest(MetadataImage image, ApiKey key, short version)
    {
        private readonly IMessage _request = MessageType.Find($"{key}Request")!.Create();

        public byte[] Build()
        {
            Fill(_request);
            return Encode();
        }

        private byte[] Encode()
        {
            using var writer = new WireWriter();
            RequestHeader.Write(writer, key, version, correlationId: 1, "test");
            _request.Write(writer, version);
            return writer.WrittenMemory.ToArray();
        }

        private void Fill(object part)
        {
            foreach (var field in ResponseLines.FieldsOf(part))
            {
                if (ValueOf(field.Name, field.PropertyType) is not { } value)
                    continue;
                var former = field.GetValue(part);
                field.SetValue(part, value);
                // Encoding fails if this version lacks the field.
                if (Record.Exception(Encode) is not null)
                    field.SetValue(part, former);
                else if (value is IList and [{ } entry] && ResponseLines.IsPart(entry))
                    Fill(entry);
            }
        }

        private object? ValueOf(string name, Type type) =>
            name switch
            {
                "ForgottenTopicsData" => null,
                "AcknowledgementBatches" when key == ApiKey.ShareFetch => null,
                _ when type.IsAssignableTo(typeof(IList)) => ListOf(name, type),
                "Acks" => (short)1,
                "ReplicaId" => -1,
                "ShareSessionEpoch" => key == ApiKey.ShareFetch ? 0 : 1,
                "TimeoutMs" or "SessionTimeoutMs" or "RebalanceTimeoutMs" or "TransactionTimeoutMs" => 10_000,
                "Records" => new RecordData(Batches.Of("a")),
                "TopicId" => image.FindTopic(Topic)?.Id,
                "Index" or "Partition" or "Partitions" or "PartitionIndex" or "PartitionIndexes" when type == typeof(int) => Owner - 1,
                _ when type != typeof(string) => null,
                "GroupId" or "GroupIds" or "Groups" or "GroupsNames" => KeyOnOwner("__consumer_offsets"),
                "TransactionalId" or "TransactionalIds" or "V3AndBelowTransactionalId" when key != ApiKey.Produce => KeyOnOwner(
                    "__transaction_state"
                ),
                "Name" or "Topic" or "TopicName" or "TopicNames" or "SubscribedTopicNames" => Topic,
                "MemberId" or "ProtocolType" or "ProtocolName" => "a",
                _ => null,
            };

        private IList? ListOf(string name, Type type)
        {
            var entryType = type.GenericTypeArguments[0];
            var entry = entryType.IsClass && entryType != typeof(string) ? Activator.CreateInstance(entryType) : ValueOf(name, entryType);
            if (entry is null)
                return null;
            var list = (IList)Activator.CreateInstance(type)!;
            list.Add(entry);
            return list;
        }

        private string KeyOnOwner(string topic)
        {
            var partitions = image.Topics[topic].Partitions;
            return Enumerable
                .Range(0, 100)
                .Select(i => $"{key}-{version}-{i}")
                .First(name => partitions[KeyPartitioner.PartitionOf(name, partitions.Count)].Leader.Value == Owner);
        }
    }
}
