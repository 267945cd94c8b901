using LogCluster.Amqp.Connections;
using LogCluster.Amqp.Sessions;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;

namespace LogCluster.Amqp.Management;

/// <summary>
/// An AMQP client inside the node, with one channel. The API makes its changes through it, so they meet the same checks, quotas, budgets
/// and audit log as those of any client. A close by the node throws its <see cref="AmqpException"/>. One call at a time.
/// </summary>
internal sealed class InnerChannel : IAsyncDisposable
{
    private const ushort Number = 1;

    private readonly InnerConnection _link;
    private readonly AmqpConnection _server;
    private ReadOnlyMemory<byte> _unread;

    private InnerChannel(Gateway gateway, Caller caller, string virtualHost)
    {
        var node = gateway.Node;
        _link = new(caller, node.Budgets.ClientLimits(node.Config), node.Time, node.Report);
        _server = new(gateway, _link.Connection, new() { VirtualHost = virtualHost, User = Handshake.UserOf(caller) });
    }

    /// <summary>Opens a channel for some work. When this completes, its settlements are stored and all other messages are back.</summary>
    public static async Task UseAsync(Gateway gateway, Caller caller, string virtualHost, Func<InnerChannel, Task> work)
    {
        await using var channel = new InnerChannel(gateway, caller, virtualHost);
        await channel._server.PostOpenAsync();
        await channel.ReceiveAsync();
        await channel.CallAsync(MethodId.ChannelOpen, method => method.Text(""));
        await work(channel);
        await channel.CallAsync(MethodId.ChannelClose, method => method.Short(200).Text("").Long(0));
    }

    public Task DeclareExchangeAsync(string name, JsonInput json) =>
        CallAsync(MethodId.ExchangeDeclare, method =>
            method
                .Short(0)
                .Text(name)
                .Text(json.Name("type", "direct"))
                .Raw(Bits(false, json.Flag("durable"), json.Flag("auto_delete"), json.Flag("internal")))
                .LongBytes(json.Table("arguments").Bytes.Span)
        );

    public Task DeclareQueueAsync(string name, JsonInput json) =>
        CallAsync(MethodId.QueueDeclare, method =>
            method
                .Short(0)
                .Text(name)
                .Raw(Bits(false, json.Flag("durable"), false, json.Flag("auto_delete")))
                .LongBytes(json.Table("arguments").Bytes.Span)
        );

    public Task DeleteAsync(Destination entry, bool ifUnused = false, bool ifEmpty = false) =>
        CallAsync(entry is AmqpQueue ? MethodId.QueueDelete : MethodId.ExchangeDelete, method =>
            method.Short(0).Text(entry.Name).Raw(Bits(ifUnused, ifEmpty && entry is AmqpQueue))
        );

    public Task PurgeAsync(string queue) => CallAsync(MethodId.QueuePurge, method => method.Short(0).Text(queue).Bit(false));

    public Task BindAsync(BindingRow binding) => ChangeAsync(binding.IsToQueue ? MethodId.QueueBind : MethodId.ExchangeBind, binding);

    public Task UnbindAsync(BindingRow binding) => ChangeAsync(binding.IsToQueue ? MethodId.QueueUnbind : MethodId.ExchangeUnbind, binding);

    /// <summary>Waits for the confirm. False if the message has reached no queue.</summary>
    public async Task<bool> PublishAsync(string exchange, string key, MessageProperties properties, byte[] body)
    {
        await CallAsync(MethodId.ConfirmSelect, method => method.Bit(false));
        await SendAsync(MethodId.BasicPublish, method =>
            method.Short(0).Text(exchange).Text(key).Bit(true).EndWith(AmqpMessage.Of([0, 0], properties, body), AmqpFraming.FrameBytesMax)
        );
        var (outcome, _) = await ReceiveAsync();
        if (outcome == MethodId.BasicNack)
            throw AmqpException.Precondition("a queue has refused the message");
        if (outcome == MethodId.BasicReturn)
        {
            await ReceiveContentAsync();
            await ReceiveAsync();
        }

        return outcome == MethodId.BasicAck;
    }

    /// <summary>Null if the queue is empty.</summary>
    public async Task<GotMessage?> GetAsync(string queue)
    {
        var (outcome, fields) = await CallAsync(MethodId.BasicGet, method => method.Short(0).Text(queue).Bit(false));
        if (outcome == MethodId.BasicGetEmpty)
            return null;
        var (properties, body) = await ReceiveContentAsync();
        var reader = new FieldReader(fields[sizeof(ulong)..]);
        return new(reader.Bit(), reader.Text(), reader.Text(), reader.Long(), properties, body);
    }

    /// <summary>Ends all messages that it has got, with basic.ack or basic.nack.</summary>
    public Task SettleAsync(MethodId id) => SendAsync(id, method => method.LongLong(0).Bit(true).End());

    /// <summary>The next call gets a new connection, so this one serves the pause that a quota demands.</summary>
    public async ValueTask DisposeAsync()
    {
        _server.Reader.Clear();
        _server.PostDisconnected();
        await _link.Connection.Mute.WaitAsync(_link.Connection);
        _link.Dispose();
    }

    private static byte[] Bits(params bool[] flags) => [(byte)flags.Select((isSet, index) => isSet ? 1 << index : 0).Sum()];

    private static ReadOnlyMemory<byte> TakeFrame(ref ReadOnlyMemory<byte> frames)
    {
        var frame = frames[..(AmqpFraming.Open(frames, int.MaxValue).Payload.Length + AmqpFraming.OverheadBytes)];
        frames = frames[frame.Length..];
        return frame;
    }

    /// <summary>Only queue.unbind has no flag for no-wait.</summary>
    private async Task ChangeAsync(MethodId id, BindingRow binding) =>
        await CallAsync(id, method =>
            method
                .Short(0)
                .Text(binding.Target)
                .Text(binding.Source)
                .Text(binding.Key)
                .Raw(id == MethodId.QueueUnbind ? [] : Bits(false))
                .LongBytes(binding.Arguments.Bytes.Span)
        );

    private async Task<(MethodId Id, ReadOnlyMemory<byte> Fields)> CallAsync(MethodId id, Func<FrameWriter, FrameWriter> fields)
    {
        await SendAsync(id, method => fields(method).End());
        return await ReceiveAsync();
    }

    private async Task SendAsync(MethodId id, Action<FrameWriter> write)
    {
        using var buffer = new WireWriter();
        write(FrameWriter.Method(buffer, Number, id));
        for (ReadOnlyMemory<byte> frames = buffer.WrittenMemory; !frames.IsEmpty; )
            await _server.Reader.ReadAsync(TakeFrame(ref frames));
    }

    private async Task<(MethodId Id, ReadOnlyMemory<byte> Fields)> ReceiveAsync()
    {
        var reader = new FieldReader(await ReceivePayloadAsync());
        var id = (MethodId)reader.Long();
        return id is MethodId.ChannelClose or MethodId.ConnectionClose
            ? throw new AmqpException((ReplyCode)reader.Short(), reader.Text().Split(" - ", 2)[^1])
            : (id, reader.Rest);
    }

    private async Task<(MessageProperties Properties, byte[] Body)> ReceiveContentAsync()
    {
        var header = (await ReceivePayloadAsync())[(2 * sizeof(short))..];
        var body = new byte[new FieldReader(header).LongLong()];
        for (var missing = body.AsMemory(); !missing.IsEmpty; )
        {
            var piece = await ReceivePayloadAsync();
            piece.CopyTo(missing);
            missing = missing[piece.Length..];
        }

        return (new(header[sizeof(ulong)..].ToArray()), body);
    }

    private async Task<ReadOnlyMemory<byte>> ReceivePayloadAsync()
    {
        while (_unread.IsEmpty)
        {
            if (!await _link.Pushed.WaitAsync())
                throw new IOException("The node has ended the call.");
            if (_link.Pushed.TryTake(out var frames))
                _unread = frames;
        }

        return AmqpFraming.Open(TakeFrame(ref _unread), int.MaxValue).Payload;
    }
}

/// <summary>A response to basic.get.</summary>
internal sealed record GotMessage(
    bool IsRedelivered,
    string Exchange,
    string Key,
    long ReadyCount,
    MessageProperties Properties,
    byte[] Body
);
