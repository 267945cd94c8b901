using System.Collections.Concurrent;
using RabbitMQ.Client;

namespace LogCluster.Cli.Migration;

/// <summary>
/// Publishes AMQP messages in order, with pipelined publisher confirms. It tracks confirms itself, because the library's tracking adds a
/// header to each message. Publish calls must not overlap.
/// </summary>
internal sealed class ConfirmedChannel
{
    private readonly ConcurrentDictionary<ulong, TaskCompletionSource<bool>> _open = new();

    /// <summary>
    /// Whether the broker has returned a message. A return does not identify its publish, so later confirms cannot be trusted.
    /// </summary>
    private volatile bool _hasReturned;

    public ConfirmedChannel(IChannel channel)
    {
        Channel = channel;
        channel.BasicReturnAsync += (_, _) => Task.FromResult(_hasReturned = true);
        channel.BasicAcksAsync += (_, ack) => EndAsync(ack.DeliveryTag, ack.Multiple, isTaken: !_hasReturned);
        channel.BasicNacksAsync += (_, nack) => EndAsync(nack.DeliveryTag, nack.Multiple, isTaken: false);
        channel.ChannelShutdownAsync += (_, _) => EndAsync(ulong.MaxValue, withEarlier: true, isTaken: false);
    }

    public IChannel Channel { get; }

    /// <summary>
    /// Publishes a message. The outer task completes when it is sent, and the inner task reports whether a queue accepted it.
    /// </summary>
    public async Task<Task<bool>> PublishAsync(string exchange, string key, BasicProperties properties, ReadOnlyMemory<byte> body)
    {
        var confirm = _open[await Channel.GetNextPublishSequenceNumberAsync()] = new(TaskCreationOptions.RunContinuationsAsynchronously);
        await Channel.BasicPublishAsync(exchange, key, mandatory: true, properties, body);
        return confirm.Task;
    }

    private Task EndAsync(ulong last, bool withEarlier, bool isTaken)
    {
        foreach (var number in withEarlier ? _open.Keys.Where(number => number <= last) : [last])
        {
            if (_open.TryRemove(number, out var confirm))
                confirm.SetResult(isTaken);
        }

        return Task.CompletedTask;
    }
}
