using System.Text;
using LogCluster.Amqp10.Wire;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// An AMQP 1.0 connection with one session, on the simulated network. It sends whatever it is given, and checks that the node respects its
/// frame size and session window. Disposing drops the connection without a close.
/// </summary>
internal sealed class Amqp10Client(IFrameChannel socket, TimeProvider time) : IDisposable
{
    private readonly List<Amqp10Link> _links = [];
    private readonly Dictionary<long, Amqp10Link> _byNodeHandle = [];
    private readonly HashSet<Descriptor> _seen = [];
    private TaskCompletionSource _changed = new();
    private uint _receivedCount;
    private uint _sentCount;
    private long _sendWindowEnd;
    private uint _nextDeliveryId = uint.MaxValue - 2;

    public int FrameBytesMax { get; init; } = Amqp10Framing.FrameBytesMax;

    /// <summary>The number of transfer frames that the node may send in total. <see cref="SendFlow"/> announces it.</summary>
    public uint WindowEnd { get; set; } = int.MaxValue;

    /// <summary>The number of transfer frames that the session window of the node still allows.</summary>
    public long SendWindow => _sendWindowEnd - _sentCount;

    public bool AnswersHeartbeats { get; set; } = true;

    /// <summary>Why the session or the connection has ended; null while both are open.</summary>
    public Exception? End { get; private set; }

    /// <summary>The outcomes of sent deliveries, by id.</summary>
    public Dictionary<uint, TypedValue> Outcomes { get; } = [];

    /// <summary>Encodes a described list. An int is a uint, and a table is a map with symbol keys.</summary>
    public static TypedValue Composite(Descriptor descriptor, params object?[] fields) => Described(descriptor, fields);

    public static TypedValue Described(Descriptor descriptor, object? value) =>
        TypedValue.Read(ValueWriter.Encode(writer => Write(writer.Describe(descriptor), value)));

    /// <summary>Encodes a source as Qpid JMS does. A subscription has the capability topic.</summary>
    public static TypedValue JmsSource(
        string address,
        string? selector = null,
        bool copies = false,
        bool isDurable = false,
        bool noLocal = false,
        params string[] capabilities
    )
    {
        var filters = new Table
        {
            ["s"] = selector is null ? null : Described(Descriptor.Selector, selector),
            ["l"] = noLocal ? Composite(Descriptor.NoLocal) : null,
        };
        return Composite(
            Descriptor.Source,
            address,
            isDurable ? 2 : 0,
            null,
            null,
            null,
            null,
            copies ? "copy" : null,
            filters,
            null,
            null,
            capabilities
        );
    }

    /// <summary>Encodes a message with a string body after these sections.</summary>
    public static byte[] Message(string body, params TypedValue[] sections) =>
        [.. sections.SelectMany(section => section.Encoded.ToArray()), .. Described(Descriptor.AmqpValue, body).Encoded.Span];

    /// <summary>Pipelines the whole handshake, and waits for the session.</summary>
    public async Task<Amqp10Client> OpenAsync(AmqpLogin login, string? clientId = null)
    {
        socket.UseFraming(new Amqp10Framing());
        _ = ReceiveAsync();
        SendRaw(Amqp10Framing.SaslHeader);
        Send(Descriptor.SaslInit, "PLAIN", Encoding.UTF8.GetBytes($"\0{login.User}\0{login.Password}"));
        SendRaw(Amqp10Framing.AmqpHeader);
        object?[] claim = clientId is null ? [] : [null, null, null, Open.SoleConnection];
        Send(
            Descriptor.Open,
            [clientId ?? "simulated", $"vhost:{login.VirtualHost}", FrameBytesMax, null, login.HeartbeatSeconds * 1_000, .. claim]
        );
        Send(Descriptor.Begin, null, 0, WindowEnd, int.MaxValue);
        await UntilAsync(() => _seen.Contains(Descriptor.Begin));
        return this;
    }

    /// <param name="address">Null for an anonymous link.</param>
    public Task<Amqp10Link> SenderAsync(string? address) => AttachAsync(Composite(Descriptor.Target, address));

    public async Task<Amqp10Link> ReceiverAsync(string address, int credit = 100)
    {
        var link = await AttachAsync(Composite(Descriptor.Source, address));
        link.Grant(credit);
        return link;
    }

    /// <summary>Attaches a receiver to a source or to none, or a sender to any other terminus.</summary>
    public async Task<Amqp10Link> AttachAsync(
        TypedValue terminus,
        bool isPreSettled = false,
        string? name = null,
        int? messageBytesMax = null
    )
    {
        var link = new Amqp10Link(this, _links.Count, name ?? $"link{_links.Count}");
        var isReceiver = terminus.IsNull || terminus.Descriptor == Descriptor.Source;
        var (source, target) = isReceiver ? (terminus, default) : (default(TypedValue), terminus);
        _links.Add(link);
        Send(
            Descriptor.Attach,
            link.Name,
            link.Handle,
            isReceiver,
            isPreSettled ? 1 : 2,
            0,
            source,
            target,
            null,
            null,
            0,
            messageBytesMax
        );
        await link.UntilAsync(() => !link.Terminus.IsNull);
        return link;
    }

    public async Task CloseAsync()
    {
        Send(Descriptor.Close);
        await UntilAsync(() => End is Amqp10ClosedException { Condition: null });
        Dispose();
    }

    /// <summary>Waits for a condition, and returns false on a timeout. Throws <see cref="End"/>.</summary>
    public async Task<bool> UntilAsync(Func<bool> condition, TimeSpan? timeout = null)
    {
        for (Task? deadline = null; !condition(); )
        {
            if (End is not null)
                throw End;
            if (await Task.WhenAny(_changed.Task, deadline ??= Task.Delay(timeout ?? Timeout.InfiniteTimeSpan, time)) == deadline)
                return false;
        }

        return true;
    }

    public uint NextDeliveryId() => _nextDeliveryId++;

    public void SendFlow(params object?[] linkFields) =>
        Send(Descriptor.Flow, [_receivedCount, WindowEnd - _receivedCount, _sentCount, int.MaxValue, .. linkFields]);

    public void Send(Descriptor performative, params object?[] fields) => SendFrame(performative, fields, payload: []);

    public void SendFrame(Descriptor performative, object?[] fields, ReadOnlySpan<byte> payload, ushort channel = 0)
    {
        using var bytes = new WireWriter();
        var frame = new OutgoingFrame(bytes, performative, channel);
        _ = fields.Aggregate(frame.Fields, Write);
        frame.End(payload.Length);
        bytes.WriteRaw(payload);
        _sentCount += performative == Descriptor.Transfer ? 1u : 0;
        SendRaw(bytes.WrittenSpan);
    }

    public void SendRaw(ReadOnlySpan<byte> frames) => AmqpClient.Send(socket, frames);

    public void Dispose() => socket.Dispose();

    private static ValueWriter Write(ValueWriter writer, object? value) =>
        value switch
        {
            null => writer.Null(),
            bool flag => writer.Flag(flag),
            int number => writer.Number((uint)number),
            uint number => writer.Number(number),
            long number => writer.Number(FormatCode.Signed64, number),
            string text => writer.Text(text),
            byte[] bytes => writer.Binary(bytes),
            Table map => map.Aggregate(writer.Map(), (_, entry) => Write(writer.Symbol(entry.Key), entry.Value)).End(),
            object?[] list => list.Aggregate(writer.List(), Write).End(),
            _ => writer.Value((TypedValue)value),
        };

    private async Task ReceiveAsync()
    {
        while (End is null)
        {
            try
            {
                using var frame = await socket.ReceiveAsync() ?? throw new IOException("The node has closed the connection.");
                if (!frame.Span.StartsWith("AMQP"u8))
                    Receive(frame.Span.ToArray());
            }
            catch (Exception e)
            {
                End = e;
            }

            Interlocked.Exchange(ref _changed, new()).SetResult();
        }
    }

    private void Receive(byte[] frame)
    {
        var (channel, body, payload) = Amqp10Framing.Open(frame, (FrameType)frame[5]);
        _receivedCount += body.Descriptor == Descriptor.Transfer ? 1u : 0;
        if (frame.Length > FrameBytesMax || _receivedCount > WindowEnd)
            throw new InvalidDataException("The node has exceeded the frame size or the session window.");
        _seen.Add(body.Descriptor);
        if (channel == 0 && body.Descriptor is Descriptor.Begin or Descriptor.Flow)
            _sendWindowEnd = (body.Descriptor == Descriptor.Begin ? body[2].Number : body[0].Number + body[1].Number)!.Value;
        switch (channel == 0 ? body.Descriptor : Descriptor.Unknown)
        {
            case Descriptor.None when AnswersHeartbeats:
                SendRaw(OutgoingFrame.Heartbeat);
                break;
            case Descriptor.SaslOutcome when body[0].Number != 0:
                throw new Amqp10ClosedException(body.Descriptor, Composite(Descriptor.Error, $"{body[0].Number}"));
            case Descriptor.End or Descriptor.Close:
                throw new Amqp10ClosedException(body.Descriptor, body[0]);
            case Descriptor.Attach when _links.FindLast(link => link.Name == body[0].Text) is { } link:
                (_byNodeHandle[body[1].Number!.Value] = link).Receive(body, payload);
                break;
            case Descriptor.Flow or Descriptor.Transfer or Descriptor.Detach:
                _byNodeHandle.GetValueOrDefault(body[body.Descriptor == Descriptor.Flow ? 4 : 0].Number ?? -1)?.Receive(body, payload);
                break;
            case Descriptor.Disposition when Disposition.Read(body) is { IsReceiver: true } range:
                for (var id = range.First; id != range.Last + 1; id++)
                    Outcomes.Add(id, range.State);
                break;
        }
    }
}

/// <summary>The node has closed a link, a session or the connection.</summary>
/// <param name="scope">The performative that did so.</param>
internal sealed class Amqp10ClosedException(Descriptor scope, TypedValue error) : IOException($"{scope} {error[0].Text}: {error[1].Text}")
{
    public Descriptor Scope => scope;

    public string? Condition => error[0].Text;
}
