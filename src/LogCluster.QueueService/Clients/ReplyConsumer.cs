using System.Globalization;
using System.Security.Cryptography;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// RabbitMQ's direct reply-to: a consumer without a queue. Its address names its node and a random id, and knowing that address is the
/// right to reply. Nothing is stored, so a reply to a client that is gone or does not read is dropped.
/// </summary>
internal sealed class ReplyConsumer : ILinkReceiver
{
    /// <summary>The name that a client consumes from, and sets as reply-to.</summary>
    public const string PseudoQueue = "amq.rabbitmq.reply-to";

    private const string Prefix = PseudoQueue + ".";

    private readonly ChannelConsumers _consumers;
    private readonly ClientSession _session;
    private readonly Uuid _id;
    private bool _hasEnded;

    public ReplyConsumer(string tag, ChannelConsumers consumers, ClientSession session)
    {
        Tag = tag;
        _consumers = consumers;
        _session = session;
#pragma warning disable RS0030 // The address is a secret, so the ids that other clients see must not predict it.
        _id = Uuid.Read(RandomNumberGenerator.GetBytes(Uuid.SizeBytes));
#pragma warning restore RS0030
        Address = $"{Prefix}{session.Node.Self.Value}.{_id}";
        session.Gateway.Addresses.Add(_id, this);
    }

    public string Tag { get; }

    public string Address { get; }

    /// <summary>Null for any text that is no address.</summary>
    public static ReplyAddress? TryParse(string text) =>
        text.StartsWith(Prefix, StringComparison.Ordinal)
        && text[Prefix.Length..].Split('.') is [var node, var id]
        && int.TryParse(node, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
        && Uuid.TryParse(id, out var parsed)
            ? new(new(number), parsed)
            : null;

    /// <summary>Sends a reply, or without content only asks. True if the consumer exists.</summary>
    public static async Task<bool> SendAsync(ReplyAddress to, ReadOnlyMemory<byte> content, ClientSession from)
    {
        var reply = new DirectReply
        {
            Address = to.Id,
            VirtualHost = from.VirtualHost,
            Content = content,
        };
        return from.Node.IsLive(to.Node) && await from.Gateway.Links.CallAsync<QueueCounts>(to.Node, reply) is { Consumers: > 0 };
    }

    public void End()
    {
        _hasEnded = true;
        _session.Gateway.Addresses.Remove(_id);
    }

    public void OnMessage(Incoming message) => _session.Strand.Post(() => Deliver(message, (DirectReply)message.Body));

    public void OnBreak(NodeId peer, bool isGone) { }

    private void Deliver(Incoming call, DirectReply reply)
    {
        var exists = !_hasEnded && reply.VirtualHost == _session.VirtualHost;
        if (exists && !reply.Content.IsEmpty && !_consumers.IsOutputFull)
        {
            _consumers.Deliver(Tag, isRedelivered: false, new(reply.Content));
            _consumers.Charge(1, reply.Content.Length);
        }

        _session.Gateway.Links.Respond(call, new QueueCounts { Consumers = exists ? 1 : 0 });
    }
}

internal sealed record ReplyAddress(NodeId Node, Uuid Id);
