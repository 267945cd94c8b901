using System.Collections;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Golden;
using LogCluster.Golden.Messages;
using LogCluster.Protocol;
using LogCluster.Protocol.Generator.Model;
using LogCluster.Protocol.Generator.Parsing;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Fuzz.Nodes;

/// <summary>
/// Builds valid requests of any API and version from the schemas, with sensible values, or with boundary values in some or all fields.
/// </summary>
internal sealed class RequestMaker(Random random, Vocabulary vocabulary)
{
    private const int ElementsMax = 3;

    /// <summary>Enough to notice work that grows with the square of the number of elements.</summary>
    private const int ManyElements = 2_000;

    /// <summary>Most requests stay short, so that there are many. Some are as large as possible.</summary>
    private const int LettersMax = 100_000;

    private static readonly string SchemaDirectory = Path.Combine(
        GoldenFiles.RepositoryRoot(),
        "src/foundations/LogCluster.Protocol/Schemas"
    );

    private static readonly string SharedText = string.Join(
        '\n',
        Directory
            .EnumerateFiles(SchemaDirectory, "*.kmsg", SearchOption.AllDirectories)
            .Where(SchemaParser.IsShared)
            .Select(File.ReadAllText)
    );

    public static readonly IReadOnlyDictionary<string, MessageSchema> Schemas = Directory
        .EnumerateFiles(SchemaDirectory, "*.kmsg")
        .Concat(Directory.EnumerateFiles(Path.Combine(SchemaDirectory, "Rpc")))
        .SelectMany(file => SchemaParser.Parse(file, File.ReadAllText(file), SharedText).Messages)
        .ToDictionary(message => message.Name, StringComparer.Ordinal);

    private readonly SensibleValues _sensible = new(random, vocabulary);
    private MessageSchema _message = null!;
    private short _version;
    private double _oddity;
    private int _elementsLeft;
    private int _lettersLeft;

    /// <summary>Every internal call. A new row is included automatically.</summary>
    public static IReadOnlyList<RpcCall> Calls { get; } = [.. typeof(RpcCalls).GetProperties().Select(row => (RpcCall)row.GetValue(null)!)];

    public IMessage Make(ApiInfo api, short version) => Make($"{api.Name}Request", version);

    /// <summary>Builds an internal call in its envelope.</summary>
    public DescribeClusterRequest Make(RpcCall call)
    {
        var request = Make(call.GetType().GetGenericArguments()[0].Name, version: 0);
        if (request is HttpCall http && !IsOdd)
            HttpRoutes.Fill(http, isAmqp: call.Id is RpcId.ReadAmqp or RpcId.ChangeAmqp, random);
        return ((dynamic)call).WriteRequest((dynamic)request);
    }

    private IMessage Make(string name, short version)
    {
        (_message, _version, _elementsLeft, _sensible.Api) = (Schemas[name], version, ManyElements * 2, name);
        _lettersLeft = random.Next(100) == 0 ? int.MaxValue : LettersMax;
        _oddity = random.Next(10) switch
        {
            < 4 => 0,
            < 7 => 0.02,
            < 9 => 0.1,
            _ => 0.4,
        };
        var request = MessageType.Find(name)!.Create();
        Fill(request, name, _message.Body);
        if (random.Next(4) > 0 && vocabulary.RecallMember(random) is { } member)
            SpeakFor(member, request);
        if (random.Next(4) > 0 && vocabulary.Broker is { } broker)
            SpeakFor(broker, request);
        if (random.Next(4) > 0 && vocabulary.RecallSender(random) is { } sender)
            sender.SpeakIn(request, version, random);
        return request;
    }

    private void SpeakFor(Membership member, IMessage request)
    {
        switch (request)
        {
            case JoinGroupRequest join:
                (join.GroupId, join.MemberId) = (member.GroupId, random.Next(2) == 0 ? "" : member.MemberId);
                break;
            case SyncGroupRequest sync:
                (sync.GroupId, sync.MemberId, sync.GenerationId, sync.GroupInstanceId) = (
                    member.GroupId,
                    member.MemberId,
                    member.GenerationId,
                    null
                );
                break;
            case HeartbeatRequest heartbeat:
                (heartbeat.GroupId, heartbeat.MemberId, heartbeat.GenerationId, heartbeat.GroupInstanceId) = (
                    member.GroupId,
                    member.MemberId,
                    member.GenerationId,
                    null
                );
                break;
            case OffsetCommitRequest commit:
                (commit.GroupId, commit.MemberId, commit.GenerationIdOrMemberEpoch, commit.GroupInstanceId) = (
                    member.GroupId,
                    member.MemberId,
                    member.GenerationId,
                    null
                );
                break;
        }
    }

    private static void SpeakFor((int Id, long Epoch) broker, IMessage request)
    {
        switch (request)
        {
            case BrokerHeartbeatRequest heartbeat:
                (heartbeat.BrokerId, heartbeat.BrokerEpoch) = broker;
                break;
            case AllocateProducerIdsRequest allocation:
                (allocation.BrokerId, allocation.BrokerEpoch) = broker;
                break;
            case AlterPartitionRequest alteration:
                (alteration.BrokerId, alteration.BrokerEpoch) = broker;
                break;
            case AssignReplicasToDirsRequest assignment:
                (assignment.BrokerId, assignment.BrokerEpoch) = broker;
                break;
        }
    }

    private bool IsOdd => random.NextDouble() < _oddity;

    private void Fill(object target, string owner, StructSchema type)
    {
        foreach (var field in type.Fields.Where(field => field.Versions.Contains(_version)))
        {
            if (field.Tag is not null && random.Next(2) == 0)
                continue;
            var property = target.GetType().GetProperty(field.Name)!;
            property.SetValue(target, Value(owner, field, property.PropertyType));
        }
    }

    private object? Value(string owner, FieldSchema field, Type type)
    {
        if (field.Nullable.Contains(_version) && (IsOdd || _sensible.IsNull(field.Name)))
            return type == typeof(RecordData) ? (object)RecordData.Null : null;
        type = Nullable.GetUnderlyingType(type) ?? type;
        if (!field.Type.IsArray)
            return Element(owner, field, type);
        var list = (IList)Activator.CreateInstance(type)!;
        var count = !IsOdd
            ? _sensible.Count(field.Name)
            : random.Next(3) switch
            {
                0 => 0,
                1 => ElementsMax,
                _ => ManyElements,
            };
        for (var i = 0; i < count && _elementsLeft-- > 0; i++)
        {
            // Some lists of names must not have duplicates, but clients may send them.
            var repeats = list.Count > 0 && random.Next(10) == 0;
            list.Add(repeats ? list[0] : Element(owner, field, type.GetGenericArguments()[0]));
        }

        return list;
    }

    private object Element(string owner, FieldSchema field, Type type)
    {
        if (field.Type.StructName is { } name)
        {
            var part = Activator.CreateInstance(type)!;
            Fill(part, name, _message.FindStruct(name));
            return part;
        }

        return field.Type.Element switch
        {
            WireType.String => IsOdd ? BoundaryText() : _sensible.Text(owner, field.Name),
            WireType.Uuid => IsOdd ? BoundaryValues.Id(random) : _sensible.Id(field.Name),
            WireType.Bool => random.Next(IsOdd ? 2 : 5) == 0,
            WireType.Records => new RecordData(BoundaryValues.Records(random, IsOdd)),
            WireType.Bytes => (ReadOnlyMemory<byte>)(
                IsOdd ? BoundaryValues.Bytes(random)
                : field.Name == "RequestData" ? Forwarded()
                : Subscription()
            ),
            _ => Number(IsOdd ? BoundaryValues.Number(random) : _sensible.Number(field.Name), field.Type.Element, type),
        };
    }

    private string BoundaryText()
    {
        var text = BoundaryValues.Text(random);
        if (text.Length > _lettersLeft)
            return "";
        _lettersLeft -= text.Length;
        return text;
    }

    public static object Number(long value, WireType wire, Type type) =>
        wire switch
        {
            WireType.Int8 => type.IsEnum ? Enum.ToObject(type, (sbyte)value) : (sbyte)value,
            WireType.Int16 => type == typeof(ErrorCode) ? (ErrorCode)(short)value : (short)value,
            WireType.UInt16 => (ushort)value,
            WireType.Int32 => (int)value,
            WireType.UInt32 => (uint)value,
            WireType.Int64 => value,
            _ => (double)value,
        };

    /// <summary>A request that a broker forwards for a client.</summary>
    private byte[] Forwarded()
    {
        var apis = ApiVersions.All.Where(api => api.IsForwardable).ToList();
        var api = apis[random.Next(apis.Count)];
        var version = (short)random.Next(api.LowestVersion, api.HighestStableVersion + 1);
        return FuzzedConnection.Encode(api, version, new RequestMaker(random, vocabulary).Make(api, version), "client", 1);
    }

    /// <summary>The subscription of a consumer. Outside of envelopes, no other bytes field has a structure.</summary>
    public static byte[] Subscription()
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, new ConsumerProtocolSubscription { Topics = ["t0", "t1"] }, version: 1);
        return writer.WrittenSpan.ToArray();
    }
}
