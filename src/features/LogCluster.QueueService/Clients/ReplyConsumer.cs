using System.Globalization;
using System.Security.Cryptography;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Implements RabbitMQ's direct reply-to: a consumer without a queue. Its address contains the node and a random id, and anyone who knows
/// the address may reply. Nothing is stored, so replies to a disconnected client are dropped.
/// <para>
/// Replies to a busy client are buffered in memory, as in a temporary queue. Beyond the client's share, the response to each sender is
/// delayed as backpressure. If that takes too long, the client is disconnected.
/// </para>
/// </summary>
internal sealed class ReplyConsumer : ILinkReceiver
{
    /// <summary>The name that a client consumes from, and sets as reply-to.</summary>
    public const string PseudoQueue = "amq.rabbitmq.reply-to";

    private const string Prefix = PseudoQueue + ".";

    /// <summary>
    /// How long backpressure may block a sender before the slow consumer is disconnected. It must stay below the sender's call timeout.
    /// </summary>
    private const int SlowMsMax = 5_000;

    private const int CheckIntervalMs = 100;

    private readonly Queue<AmqpMessage> _buffered = new();
    private readonly Queue<(Incoming Call, long EndMs)> _slowed = new();
    private readonly MemoryCharge _memory;
    private readonly ChannelConsumers _consumers;
    private readonly ClientSession _session;
    private readonly Uuid _id;
    private bool _hasEnded;

    public ReplyConsumer(string tag, ChannelConsumers consumers, ClientSession session)
    {
        Tag = tag;
        _consumers = consumers;
        _session = session;
        _memory = new(session.ShareOf(session.Node.Budgets.AmqpTemporary));
#pragma warning disable RS0030 // The address is a secret, so the ids that other clients see must not predict it.
        _id = Uuid.Read(RandomNumberGenerator.GetBytes(Uuid.SizeBytes));
#pragma warning restore RS0030
        Address = $"{Prefix}{session.Node.Self.Value}.{_id}";
        session.QueueFrontend.Addresses.Add(_id, this);
    }

    public string Tag { get; }

    public string Address { get; }

    /// <summary>Whether replies are buffered, which requires a flush in each turn.</summary>
    public bool HasWork => _buffered.Count > 0;

    /// <summary>Whether the buffer uses no more memory than it leaves free, so that a stalled client cannot starve others.</summary>
    private bool IsWithinShare => _memory.Bytes <= _memory.Budget.FreeBytes;

    /// <summary>Parses a direct reply-to address. Returns null if it is invalid.</summary>
    public static ReplyAddress? TryParse(string text) =>
        text.StartsWith(Prefix, StringComparison.Ordinal)
        && text[Prefix.Length..].Split('.') is [var node, var id]
        && int.TryParse(node, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
        && Uuid.TryParse(id, out var parsed)
            ? new(new(number), parsed)
            : null;

    /// <summary>Sends a reply, or only probes the address if the content is empty. Returns whether the consumer exists.</summary>
    public static async Task<bool> SendAsync(ReplyAddress to, ReadOnlyMemory<byte> content, ClientSession from)
    {
        if (!from.Node.Cluster.IsLive(to.Node))
            return false;
        var reply = new DirectReply
        {
            Address = to.Id,
            VirtualHost = from.VirtualHost,
            Content = BodyPool.Retain(content),
        };
        return await from.QueueFrontend.Links.CallAsync<QueueCounts>(to.Node, reply) is { Consumers: > 0 };
    }

    /// <summary>
    /// Delivers buffered replies while the client can accept them. Throws <see cref="AmqpException"/> if a sender has been blocked too
    /// long.
    /// </summary>
    public void Flush()
    {
        while (_buffered.TryPeek(out var next) && TryDeliver(next))
        {
            _buffered.Dequeue().Release();
            _memory.Set(_memory.Bytes - next.MemoryBytes);
        }

        // The slowed calls are those of the last replies in the buffer.
        while (_slowed.Count > (IsWithinShare ? 0 : _buffered.Count))
            Respond(_slowed.Dequeue().Call, exists: true);
        var monotonicMs = _session.Node.MonotonicMs;
        if (_slowed.TryPeek(out var oldest) && oldest.EndMs <= monotonicMs)
        {
            End();
            throw new AmqpException(ReplyCode.ResourceError, "the client does not read its direct replies");
        }

        // Memory that other connections release causes no turn.
        if (HasWork)
            _session.Alarm.WakeBy(monotonicMs + CheckIntervalMs);
    }

    /// <summary>Unregisters the consumer and drops its buffered replies.</summary>
    public void End()
    {
        _hasEnded = true;
        _session.QueueFrontend.Addresses.Remove(_id);
        if (HasWork)
            _session.Node.Metrics?.DroppedReplies.Add(_buffered.Count);
        while (_buffered.TryDequeue(out var dropped))
            dropped.Release();
        _memory.Set(0);
        while (_slowed.TryDequeue(out var slowed))
            Respond(slowed.Call, exists: true);
    }

    public void OnMessage(Incoming message) => _session.Strand.Post(() => Receive(message, (DirectReply)message.Body));

    public void OnBreak(NodeId peer, bool isGone) { }

    private void Receive(Incoming call, DirectReply reply)
    {
        var exists = !_hasEnded && reply.VirtualHost == _session.VirtualHost;
        var message = new AmqpMessage(reply.Content);
        if (!exists || reply.Content.IsEmpty || (!HasWork && TryDeliver(message)))
        {
            message.Release();
            Respond(call, exists);
            return;
        }

        _buffered.Enqueue(message);
        _memory.Set(_memory.Bytes + message.MemoryBytes);
        _slowed.Enqueue((call, _session.Node.MonotonicMs + SlowMsMax));
        _consumers.Post(Flush);
    }

    private bool TryDeliver(AmqpMessage message)
    {
        if (_consumers.IsOutputFull || !_session.OutboundLimiter.TryAddToOutput(message.Bytes.Length))
            return false;
        _consumers.Deliver(Tag, history: default, message);
        _consumers.Charge(1, message.Bytes.Length);
        return true;
    }

    private void Respond(Incoming call, bool exists) =>
        _session.QueueFrontend.Links.Respond(call, new QueueCounts { Consumers = exists ? 1 : 0 });
}

internal sealed record ReplyAddress(NodeId Node, Uuid Id);
