using System.Buffers.Binary;
using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;
using LogCluster.Records;

namespace LogCluster.SampleProtocol;

/// <summary>
/// A second protocol that checks nothing itself. A frame is a line of text, such as "put orders hello". The reply is an error code, or
/// "None" and what was read.
/// </summary>
public sealed class TextProtocol(NodeServices node, ShareSessions queues, TimeProvider time) : ISessionProtocol
{
    public Framing Framing { get; } = new TextFraming();

    public bool PrecedesLogin(PooledBuffer frame) => frame.Span[5..].StartsWith("login "u8);

    public IFrameSession Open(Connection connection) => new TextSession(node, queues, time, connection);
}

internal sealed class TextSession(NodeServices node, ShareSessions queues, TimeProvider time, Connection connection) : IFrameSession
{
    private int _epoch;

    public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
    {
        var words = Encoding.UTF8.GetString(frame.Span[5..^1]).Split(' ');
        while (connection.Mute.IsOn && words is not ["muted"])
            await Task.Delay(TimeSpan.FromMilliseconds(10), time);
        await connection.PushAsync(await RunAsync(new(connection.Caller, "text", words[0], connection), words));
    }

    public void OnEnded() { }

    private async ValueTask<WireWriter> RunAsync(Client client, string[] words)
    {
        switch (words)
        {
            case ["put", var topic, var value]:
                return TextFraming.Write(await PutAsync(client, topic, value));
            case ["get", var topic]:
                return TextFraming.Write(await GetAsync(client, topic));
            case ["trim", var topic]:
                var (error, _) = (await node.Deletion.DeleteAsync(client, [(topic, 0, -1)], TimeSpan.FromSeconds(1)))[0];
                return TextFraming.Write($"{error}");
            case ["create", var topic]:
                var created = await node.Topics.CreateAsync(client.Sender, new() { Topics = [TopicCreator.WithDefaults(topic)] });
                return TextFraming.Write($"{created.Topics[0].ErrorCode}");
            case ["delete", var topic]:
                var deleted = await node.Topics.DeleteAsync(client.Sender, new() { Topics = [new() { Name = topic }] });
                return TextFraming.Write($"{deleted.Responses[0].ErrorCode}");
            case ["muted"]:
                return TextFraming.Write($"{client.Connection.Mute.IsOn}");
            case ["take", var group, var topic]:
                return TextFraming.Write(await TakeAsync(client, group, topic));
            case ["login", var user, var password]:
                await connection.LogInAsync(user, password);
                return TextFraming.Write(connection.NeedsLogin ? "refused" : "None");
            default:
                throw new InvalidFrameException($"{words[0]} is no command.");
        }
    }

    private async Task<string> PutAsync(Client client, string topic, string value)
    {
        using var builder = new RecordBatchBuilder();
        builder.Append(time.WallClockMs(), key: default, Encoding.UTF8.GetBytes(value));
        var bytes = builder.Build();
        var batch = new ProducedBatch(TopicKey.Named(topic), partition: 0, new RecordData(bytes));
        var call = new ProduceCall([batch], Acks: -1, TransactionalId: null, Version: 12, bytes.Length);
        await node.Produce.AppendAsync(client, call);
        await node.Produce.AcknowledgeAsync(call, timeoutMs: 1_000);
        return $"{batch.Result.Error}";
    }

    private async Task<string> GetAsync(Client client, string topic)
    {
        using var targets = new FetchTargets(time);
        targets.Add(new(Uuid.Zero, topic, Partition: 0), new(Offset: 0, BytesMax: 1 << 20, LeaderEpoch.None, LeaderEpoch.None, -1));
        using var round = await node.Fetch.FetchAsync(client, new(BytesMin: 1, BytesMax: 1 << 20, WaitMsMax: 0, RequestBytes: 0), targets);
        return round[0].Read is { Error: not ErrorCode.None } failed ? $"{failed.Error}" : $"None {round.TotalBytes}";
    }

    private async Task<string> TakeAsync(Client client, string group, string topic)
    {
        var (error, round) = queues.Begin(client, group, "text", _epoch);
        if (round is null)
            return $"{error}";
        _epoch++;
        round.Add(new(node.Metadata.Current.FindTopic(topic)!.Id, 0));
        await round.AcquireAsync(new(Records: 1, Bytes: 1 << 20, CompletesBatch: false), waitMsMax: 500, requestBytes: 0);
        await round.CompleteAsync(endsSession: false);
        var outcome = round.Outcomes.Single().Single();
        return string.Join(' ', [$"{outcome.Error}", .. outcome.Acquired.Select(range => $"{range.FirstOffset}")]);
    }
}

/// <summary>Shaped like the framing of AMQP: a type, a size, the payload, and a byte that ends the frame.</summary>
public sealed class TextFraming : Framing
{
    private const byte Type = 1;
    private const byte End = 0xCE;

    public override int HeaderBytes => 5;

    public static WireWriter Write(string text)
    {
        var frame = new WireWriter();
        frame.WriteRaw([Type, 0, 0, 0, 0, .. Encoding.UTF8.GetBytes(text), End]);
        return frame;
    }

    public static string Read(PooledBuffer frame)
    {
        using (frame)
            return frame.Span is [Type, _, _, _, _, .. var text, End]
                ? Encoding.UTF8.GetString(text)
                : throw new InvalidFrameException("No end.");
    }

    public override int BodyBytesOf(ReadOnlySpan<byte> header) =>
        header[0] == Type ? BinaryPrimitives.ReadInt32BigEndian(header[1..]) + 1 : throw new InvalidFrameException("Unknown type.");

    public override void Complete(WireWriter frame) => frame.PatchInt32(1, (int)frame.TotalLength - HeaderBytes - 1);
}
