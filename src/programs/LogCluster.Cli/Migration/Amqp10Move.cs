using System.Text;
using LogCluster.Cli.Output;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Cli.Migration;

/// <summary>
/// Migrates the messages of a queue whose content AMQP 0-9-1 would lose. Each protocol loses properties of the other's messages, and a
/// broker does not reveal which one a publisher used. So this class reads the messages first, and requeues those that AMQP 0-9-1 can move.
/// As in <see cref="QueueMove"/>, the source retains each message until the target has accepted it. Single use.
/// <para>
/// A quorum queue counts each requeue towards its delivery limit. Its first message therefore selects the protocol for all messages.
/// </para>
/// </summary>
internal sealed class Amqp10Move(SourceQueue queue, MigrationEndpoint source, MigrationEndpoint target)
{
    private const uint BatchCount = 250;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>The properties that AMQP 0-9-1 lacks.</summary>
    private static readonly PropertyField[] OwnProperties =
    [
        PropertyField.To,
        PropertyField.Subject,
        PropertyField.AbsoluteExpiryTime,
        PropertyField.GroupSequence,
        PropertyField.ReplyToGroupId,
    ];

    /// <summary>How many messages the next read inspects. It shrinks while the protocols alternate.</summary>
    private uint _inspectedCount = queue.IsQuorum ? 1 : BatchCount;

    public long MovedCount { get; private set; }

    /// <summary>
    /// Moves the first messages that require AMQP 1.0, up to about <paramref name="countMax"/>. Returns how many of the following messages
    /// must move over AMQP 0-9-1 before the next call: 0 if this call has finished the queue, and <see cref="long.MaxValue"/> for all.
    /// </summary>
    /// <param name="countAsync">Counts the ready messages at the source.</param>
    public async Task<long> MoveLeadingAsync(long countMax, Func<Task<uint>> countAsync, Progress progress, CancellationToken stop)
    {
        await using var reading = await source.TryAttachAsync(queue, isReceiver: true, stop);
        if (reading is null || await reading.ReceiveAsync(_inspectedCount) is not [var first, ..] batch)
            return long.MaxValue;
        if (RequiresAmqp10(first))
        {
            await using var writing = await AttachTargetAsync(stop);
            var endCount = MovedCount + countMax;
            while (batch.TakeWhile(message => queue.IsQuorum || RequiresAmqp10(message)).ToList() is [_, ..] leading)
            {
                await ForwardAsync(leading, reading, writing, stop);
                progress.Add(leading.Count);
                batch = batch[leading.Count..];
                _inspectedCount = Math.Min(BatchCount, 2 * _inspectedCount);
                if (batch is [] && MovedCount < endCount && !stop.IsCancellationRequested)
                    batch = await reading.ReceiveAsync(_inspectedCount);
            }

            await writing.CloseAsync();
        }

        foreach (var message in batch)
            await reading.SettleAsync(message, Descriptor.Released);
        await reading.CloseAsync();
        if (queue.IsQuorum && batch is [_])
        {
            // The queue discards a requeued message that was at its delivery limit.
            if (!await ReturnsAsync(countMax, countAsync))
                await RescueAsync(first, stop);
            return long.MaxValue;
        }

        var plainCount = batch.TakeWhile(message => !RequiresAmqp10(message)).Count();
        _inspectedCount = (uint)Math.Clamp(2 * plainCount, 1, BatchCount);
        return plainCount;
    }

    /// <summary>Returns whether a requeued message is ready again. A quorum queue applies a requeue asynchronously.</summary>
    private static async Task<bool> ReturnsAsync(long expectedCount, Func<Task<uint>> countAsync)
    {
        const int ChecksMax = 10;
        for (var checks = 0; checks < ChecksMax; checks++)
        {
            if (await countAsync() >= expectedCount)
                return true;
            await Task.Delay(RetryInterval, CancellationToken.None);
        }

        return false;
    }

    /// <summary>Returns whether a message has content that no AMQP 0-9-1 publisher can produce.</summary>
    private static bool RequiresAmqp10(Amqp10Delivery message)
    {
        var properties = message[Descriptor.Properties];
        return Array.Exists(OwnProperties, field => !properties[(int)field].IsNull)
            || properties[(int)PropertyField.CreationTime].Number % TimeSpan.MillisecondsPerSecond > 0
            || message.Sections.Where(section => section.Descriptor >= Descriptor.Data).ToList()
                is not ([] or [{ Descriptor: Descriptor.Data }]);
    }

    private async Task<Amqp10Link> AttachTargetAsync(CancellationToken stop) =>
        await target.TryAttachAsync(queue, isReceiver: false, stop)
        ?? throw new IOException("The queue contains AMQP 1.0 messages, but the target does not accept an AMQP 1.0 link to it.");

    private async Task RescueAsync(Amqp10Delivery message, CancellationToken stop)
    {
        await using var writing = await AttachTargetAsync(stop);
        await ForwardAsync([message], reading: null, writing, stop);
        await writing.CloseAsync();
    }

    /// <summary>Publishes messages until the target has accepted them, and then accepts them at the source.</summary>
    /// <param name="reading">Null if the messages are already settled at the source.</param>
    private async Task ForwardAsync(List<Amqp10Delivery> batch, Amqp10Link? reading, Amqp10Link writing, CancellationToken stop)
    {
        var refused = await TryForwardAsync(batch, reading, writing);
        if (refused.Count > 0)
            await QueueMove.ReportWaitAsync(queue, stop);
        foreach (var message in refused)
        {
            while (await TryForwardAsync([message], reading, writing) is not [])
            {
                await (reading?.KeepAliveAsync() ?? Task.CompletedTask);
                await Task.Delay(RetryInterval, stop);
            }
        }
    }

    /// <summary>Publishes a batch once, and returns the messages for which the target has no room. Throws for other rejections.</summary>
    private async Task<List<Amqp10Delivery>> TryForwardAsync(List<Amqp10Delivery> batch, Amqp10Link? reading, Amqp10Link writing)
    {
        var results = batch
            .Zip(await writing.PublishAsync(batch.ConvertAll(ForTarget)))
            .ToLookup(sent => sent.Second.Descriptor == Descriptor.Accepted);
        foreach (var (message, _) in results[true])
        {
            await (reading?.SettleAsync(message, Descriptor.Accepted) ?? Task.CompletedTask);
            MovedCount++;
        }

        foreach (var (_, outcome) in results[false])
        {
            if (outcome.Descriptor != Descriptor.Rejected || outcome[0][0].Text is not (null or "amqp:resource-limit-exceeded"))
                throw new IOException($"The target rejected a message: {outcome[0][1].Text ?? "it is unroutable"}");
        }

        return [.. results[false].Select(sent => sent.First)];
    }

    /// <summary>Moves the <c>user-id</c> of another user into an annotation, because a server rejects it.</summary>
    private ReadOnlyMemory<byte> ForTarget(Amqp10Delivery message)
    {
        var properties = message[Descriptor.Properties];
        if (Encoding.UTF8.GetString(properties[(int)PropertyField.UserId].Data.Span) is not { Length: > 0 } author || author == target.User)
            return message.Bytes;
        return ValueWriter.Encode(writer =>
        {
            var added = TypedValue.Read(ValueWriter.Encode(map => map.Map().Symbol(QueueMove.UserHeader).Text(author).End()));
            writer.Raw(message[Descriptor.Header].Encoded.Span).Describe(Descriptor.MessageAnnotations);
            MessageSections.Merge(writer, message[Descriptor.MessageAnnotations], added);
            writer.List(Descriptor.Properties);
            foreach (var (index, field) in properties.Items.Remaining().Index())
                writer.Value(index == (int)PropertyField.UserId ? default : field);
            writer.End();
            foreach (var section in message.Sections.Where(section => section.Descriptor > Descriptor.Properties))
                writer.Raw(section.Encoded.Span);
        });
    }
}
