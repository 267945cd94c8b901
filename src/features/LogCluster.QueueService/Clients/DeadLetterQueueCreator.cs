using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Creates the automatic dead-letter queue of a queue when it is first needed. Uses the queue owner's permissions, and retries
/// while a missing permission or a limit prevents creation. Thread-safe.
/// </summary>
internal sealed class DeadLetterQueueCreator(QueueFrontend frontend)
{
    private static readonly RetryPolicy CreationRetries = RetryPolicy.Every(10_000);

    /// <summary>The source queues whose dead-letter queue is being created, each with the last failure reason.</summary>
    private readonly ConcurrentDictionary<Uuid, string?> _running = new();

    /// <summary>
    /// Makes one attempt to create a queue's dead-letter queue, or to restrict a declared one (<see cref="DeadLetterAccess"/>). Throws
    /// <see cref="AmqpException"/> on failure.
    /// </summary>
    public static Task CreateAsync(QueueFrontend frontend, AmqpQueue source, string name) =>
        DirectSession.UseAsync(
            frontend,
            RouteOwner.CallerOf(source.Record.Owner) ?? AmqpAccess.Installer,
            source.VirtualHost,
            user: "",
            session =>
                frontend.Topology.FindQueue(source.VirtualHost, name) is { } declared
                    ? session.AddSourceAsync(declared, source)
                    : session.DeclareAsync(
                        name == source.Options.ParkingQueue ? QueueRequest.Parking(name) : QueueRequest.AutoCreating(name)
                    ),
            hasEveryPermission: source.Record.Owner.Length == 0 || RouteOwner.IsVirtualHost(source.Record.Owner)
        );

    /// <summary>
    /// Starts creating a queue's dead-letter queue, unless creation is in progress. Returns false if an attempt has failed.
    /// </summary>
    public bool Request(AmqpQueue source)
    {
        if (_running.TryAdd(source.Id, null))
            frontend.Node.Spawn(() => RunAsync(source.Id));
        return _running.GetValueOrDefault(source.Id) is null;
    }

    private async Task RunAsync(Uuid id)
    {
        try
        {
            await frontend.Node.RetryAsync(CreationRetries, RetryPolicy.NoDeadline, () => TryCreateAsync(id));
        }
        finally
        {
            _running.TryRemove(id, out _);
        }
    }

    private async Task<bool> TryCreateAsync(Uuid id)
    {
        if (frontend.Topology.FindQueue(id) is not { Options.AutomaticQueue: { } name } source)
            return true;
        try
        {
            if (frontend.Topology.FindQueue(source.VirtualHost, name) is not { } queue || !DeadLetterAccess.Remembers(queue, source))
                await CreateAsync(frontend, source, name);
            return true;
        }
        catch (AmqpException e)
        {
            if (_running[id] != e.Message)
                frontend.Node.LogOf(LogArea.Groups).LogAmqpForwardingWaits(source.Record.Resource, e.Message);
            _running[id] = e.Message;
            return false;
        }
    }
}
