using System.Text;
using LogCluster.Amqp10.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Simulation.Amqp;

/// <summary>A link of an <see cref="Amqp10Client"/>. It checks that the node respects its credit.</summary>
internal sealed class Amqp10Link(Amqp10Client client, int handle, string name)
{
    private readonly List<byte> _partial = [];
    private Amqp10ClosedException? _end;
    private uint _deliveryCount;
    private uint _limit;
    private bool _isReceiver;
    private int _flowCount;
    private Task _lastSend = Task.CompletedTask;

    public int Handle => handle;

    public string Name => name;

    /// <summary>The node's terminus; null until the link is attached.</summary>
    public TypedValue Terminus { get; private set; }

    public int Credit => (int)(_limit - _deliveryCount);

    public Queue<Amqp10Delivery> Deliveries { get; } = [];

    /// <inheritdoc cref="Amqp10Client.UntilAsync"/>
    public async Task<bool> UntilAsync(Func<bool> condition, TimeSpan? timeout = null)
    {
        await client.UntilAsync(() => condition() || _end is not null, timeout);
        return condition() || (_end is null ? false : throw _end);
    }

    public async Task<Descriptor> SendAsync(string body, params TypedValue[] sections) =>
        (await SendAsync(Amqp10Client.Message(body, sections))).Descriptor;

    /// <summary>Sends a message after all earlier ones, as soon as there is credit, and returns its outcome.</summary>
    public async Task<TypedValue> SendAsync(byte[] message, TypedValue state = default)
    {
        var (previous, sent) = (_lastSend, new TaskCompletionSource());
        _lastSend = sent.Task;
        uint id;
        try
        {
            await previous;
            await UntilAsync(() => Credit > 0 && client.SendWindow > 0);
            id = Transfer(message, state: state);
        }
        finally
        {
            sent.SetResult();
        }

        await UntilAsync(() => client.Outcomes.ContainsKey(id));
        return client.Outcomes[id];
    }

    /// <summary>Sends a message at once, even without credit, and returns its delivery id.</summary>
    /// <param name="isComplete">False to announce more frames.</param>
    public uint Transfer(ReadOnlySpan<byte> message, bool isSettled = false, bool isComplete = true, TypedValue state = default)
    {
        var (id, room) = (client.NextDeliveryId(), client.FrameBytesMax - 64 - state.Encoded.Length);
        _deliveryCount++;
        for (var start = 0; start == 0 || start < message.Length; start += room)
        {
            var end = Math.Min(message.Length, start + room);
            client.SendFrame(
                Descriptor.Transfer,
                [
                    handle,
                    start == 0 ? id : null,
                    null,
                    0,
                    isSettled,
                    end < message.Length || !isComplete,
                    .. state.IsNull ? [] : new object?[] { null, state },
                ],
                message[start..end]
            );
        }

        return id;
    }

    /// <summary>Adds credit.</summary>
    public void Grant(int credit, bool drains = false, bool echoes = false)
    {
        _limit += (uint)credit;
        client.SendFlow(handle, _deliveryCount, Credit, null, drains, echoes);
    }

    /// <summary>Adds credit and waits for the node's flow, which shows that it has read all earlier frames.</summary>
    public Task FlowAsync(int credit, bool drains)
    {
        var count = _flowCount;
        Grant(credit, drains, echoes: !drains);
        return UntilAsync(() => _flowCount > count);
    }

    public async Task<Amqp10Delivery> NextAsync() =>
        await NextAsync(TimeSpan.FromMinutes(1)) ?? throw new TimeoutException($"{name} got nothing for a minute.");

    public async Task<Amqp10Delivery?> NextAsync(TimeSpan timeout) =>
        await UntilAsync(() => Deliveries.Count > 0, timeout) ? Deliveries.Dequeue() : null;

    public void Settle(Amqp10Delivery delivery, Descriptor outcome, params object?[] fields) =>
        client.Send(Descriptor.Disposition, true, delivery.Id, null, true, Amqp10Client.Composite(outcome, fields));

    public Task DetachAsync(bool closes = true)
    {
        client.Send(Descriptor.Detach, handle, closes);
        return UntilAsync(() => _end is { Condition: null });
    }

    internal void Receive(TypedValue performative, ReadOnlyMemory<byte> payload)
    {
        switch (performative.Descriptor)
        {
            case Descriptor.Attach:
                _isReceiver = performative[2].Flag == false;
                Terminus = performative[_isReceiver ? 5 : 6];
                break;
            case Descriptor.Flow:
                var flow = Flow.Read(performative);
                (_deliveryCount, _limit) = _isReceiver
                    ? (flow.DeliveryCount!.Value, _limit)
                    : (_deliveryCount, flow.DeliveryCount!.Value + flow.Credit!.Value);
                _flowCount++;
                break;
            case Descriptor.Transfer:
                _partial.AddRange(Credit > 0 ? payload.Span : throw new InvalidDataException($"{name} got a transfer without credit."));
                if (performative[5].Flag == true)
                    break;
                _deliveryCount++;
                Deliveries.Enqueue(new((uint)performative[1].Number!.Value, [.. _partial]) { IsSettled = performative[4].Flag == true });
                _partial.Clear();
                break;
            default:
                _end = new(Descriptor.Detach, performative[2]);
                break;
        }
    }
}

/// <summary>A received AMQP 1.0 message.</summary>
internal sealed record Amqp10Delivery(uint Id, byte[] Bytes)
{
    public bool IsSettled { get; init; }

    public MessageSections Sections => MessageSections.Split(Bytes).Sections;

    public string Body => Encoding.UTF8.GetString(MessageSections.Split(Bytes).Body.Span);

    public bool IsRedelivered => Sections.Header[3].Flag != true;

    public long? FailureCount => Sections.Header[4].Number;

    /// <summary>The bare message and the footer.</summary>
    public byte[] Bare => Bytes[(Sections.Header.Encoded.Length + Sections.Annotations.Encoded.Length)..];
}
