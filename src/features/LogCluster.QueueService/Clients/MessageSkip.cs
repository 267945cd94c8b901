using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Removes one message from a durable queue while its consumers run. It requires read permission, like the basic.reject that it resembles.
/// Parking the message in another queue also requires permission to publish there.
/// </summary>
internal sealed class MessageSkip(ClientSession session, SkipRequest request)
{
    /// <summary>
    /// Removes the message, and returns the queues that receive it. Throws <see cref="AmqpException"/> if the message would be discarded
    /// without an explicit request.
    /// </summary>
    public async Task<List<AmqpQueue>> RunAsync()
    {
        var queue = session.Readable(request.Queue);
        if (queue.IsInMemory || request.Partition < 0 || request.Partition >= queue.PartitionCount(session.Node.Image))
            throw AmqpException.Precondition($"{queue} is temporary, or has no partition {request.Partition}");
        var found = await CallLeaderAsync(queue, new ReadMessage(queue.Id, request.Partition, request.Offset));
        if (!found.IsPending)
            throw Gone(queue);
        session.Permissions.RequireReading(queue, new(found.Content), session.Topology);
        var route = new ForwardingRoute(queue, queue.Options, session.Topology, session.Node);
        var composed = route.Compose(new(found.Content), DeathReason.Rejected);
        var letter = composed.Unpooled();
        composed.Release();
        var deadLetters = request is { Target: null, Discards: false } && queue.Options.DeadLetterExchange is not null;
        if (deadLetters && route.MissingQueue is { } missing)
        {
            if (request.IsDryRun)
                return [new(new() { VirtualHost = queue.VirtualHost, Name = missing })];
            await DeadLetterQueueCreator.CreateAsync(session.QueueFrontend, queue, missing);
        }

        var targets =
            request.Target is { } name ? [FindTarget(queue, name)]
            : deadLetters ? FindDeadLetterTargets(queue, route, letter)
            : [];
        if (request.IsDryRun)
            return targets;
        // The copy comes first, so a failure in between loses nothing.
        if (request.Target is not null)
            await ParkAsync(queue, letter, targets[0]);
        var outcome = deadLetters ? Settlement.Rejected : Settlement.Accepted;
        var skip = new SkipMessage(queue.Id, request.Partition, request.Offset, found.LeaderEpoch, outcome);
        if (!(await CallLeaderAsync(queue, skip)).IsPending)
            throw Gone(queue, request.Target is null ? "" : $"; a copy is in {targets[0]}");
        session.Permissions.Audit($"skipped offset {request.Offset} of {queue}");
        return targets;
    }

    private static List<AmqpQueue> FindDeadLetterTargets(AmqpQueue queue, ForwardingRoute route, AmqpMessage letter) =>
        route.Find(letter) switch
        {
            ([_, ..] targets, null, _) => targets,
            var found => throw AmqpException.Precondition(
                $"the dead-letter exchange of {queue} would not deliver the message ("
                    + $"{(found.IsUnroutable ? null : found.Denial) ?? "it is missing, or no binding matches"}); "
                    + "specify another queue, or discard the message"
            ),
        };

    private AmqpException Gone(AmqpQueue queue, string note = "") =>
        AmqpException.Precondition($"{queue} no longer has a message at offset {request.Offset}{note}");

    private AmqpQueue FindTarget(AmqpQueue queue, string name)
    {
        var target = session.FindDirectTarget(name) ?? throw session.NotFound("queue", name);
        return target.Record.OwnsTopic && target.Id != queue.Id
            ? target
            : throw AmqpException.Precondition("a skipped message can be parked only in another durable queue without x-topic");
    }

    private async Task ParkAsync(AmqpQueue queue, AmqpMessage letter, AmqpQueue target)
    {
        if (!target.Record.ParkedFrom.Contains(queue.Name))
            (await session.ChangeAsync(new QueueRecord { Id = target.Id, ParkedFrom = [queue.Name] })).ThrowIfRefused();
        session.Node.Services.Quotas.ChargeProduced(session.Client, letter.Bytes.Length);
        var publication = session.QueueFrontend.Writers.Forward(letter, [target], session.Strand.Wake);
        await session.Waits.UntilAsync(() => publication.IsDone, "a queue to accept a message");
        if (publication.IsRefused || session.Topology.FindQueue(target.Id) is null)
            throw AmqpException.Precondition($"{target} rejected the message, so it was not skipped");
    }

    private Task<QueueSkip> CallLeaderAsync(AmqpQueue queue, LeaderOperation call) =>
        session.Waits.RetryAsync(
            () => session.QueueFrontend.Links.CallAsync<QueueSkip>(queue.LeaderOf(call.Partition, session.Node), call),
            "the leader of a queue"
        );
}

/// <summary>A request to remove one message from a queue by partition and offset.</summary>
/// <param name="Target">The queue in which to park the message; null for the dead-letter exchange, if there is one.</param>
/// <param name="Discards">Whether to bypass the dead-letter exchange.</param>
internal sealed record SkipRequest(string Queue, int Partition, long Offset, string? Target, bool Discards, bool IsDryRun);
