using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Creates a durable AMQP queue, or a share group if a topic is specified or the cluster has no AMQP.</summary>
public sealed class QueueCreation(AdminClient admin, NewQueue queue)
{
    /// <summary>The queue arguments that have an effect. A node validates those that start with <c>share.</c> itself.</summary>
    private static readonly string[] KnownArguments =
    [
        "x-auto-created",
        "x-consumer-timeout",
        "x-dead-letter-exchange",
        "x-dead-letter-routing-key",
        "x-delayed-retry-max",
        "x-delayed-retry-min",
        "x-delayed-retry-type",
        "x-delivery-limit",
        "x-expires",
        "x-max-length",
        "x-max-length-bytes",
        "x-max-priority",
        "x-message-ttl",
        "x-overflow",
        "x-queue-mode",
        "x-queue-type",
        "x-single-active-consumer",
        "x-topic",
    ];

    private readonly ManagementClient _amqp = new(admin.Cluster);

    /// <summary>Plans the queue's creation. Rejects a name that is in use, and a binding to a missing exchange.</summary>
    public async Task<CreationPlan> PlanAsync()
    {
        if (queue.Name.Length == 0)
            throw new AdminException("A queue name is required.", AdminFault.InvalidInput);
        NewNames.RequireTrimmed("queue", queue.Name);
        var wantsAmqp = queue.Vhost is { Length: > 0 } || queue.Bindings.Length > 0;
        if (queue.Topic is not null && wantsAmqp)
            throw new AdminException("A share group on a topic has no virtual host and no bindings.", AdminFault.InvalidInput);
        if (queue.Topic is null && queue.Vhost is not "" && await _amqp.IsServedAsync())
            return await PlanDeclarationAsync(queue.Vhost ?? ManagementClient.DefaultHost);
        if (wantsAmqp)
            throw new AdminException("AMQP is disabled on this broker, so a queue has no virtual host and no bindings.");
        if (await admin.Groups.FindAsync(queue.Name) is not null)
            throw new AdminException($"Group {queue.Name} already exists.");
        await ConfigureAsync(validateOnly: true);
        var topic = queue.Topic ?? queue.Name;
        var isNew = !(await admin.Cluster.DescribeAsync([topic])).Topics.ContainsKey(topic);
        if (isNew)
            await admin.Topics.CreateAsync(topic, null, null, [], validateOnly: true);
        return new(Vhost: "", topic, isNew);
    }

    public async Task ApplyAsync(CreationPlan plan)
    {
        if (plan.Topic is not { } topic)
        {
            await _amqp.DeclareAsync(plan.Vhost, queue.Name, queue.Settings);
            foreach (var (exchange, key) in queue.Bindings.Select(Split))
                await _amqp.BindAsync(plan.Vhost, exchange, queue.Name, key);
            return;
        }

        if (plan.CreatesTopic)
            await admin.Topics.CreateAsync(topic, null, null, [], validateOnly: false);
        await ConfigureAsync(validateOnly: false);
        // The broker that we ask may learn of a new topic a moment later.
        var delay = new RetryDelay(admin.Cluster.Time, admin.Cluster.Timeout);
        while (!delay.IsOver && !(await admin.Cluster.DescribeAsync([topic])).Topics.ContainsKey(topic))
            await delay.WaitAsync();
        var starts = await admin.Records.ResolveAsync(new OffsetPosition.Earliest(), (await admin.Cluster.RequireTopicAsync(topic)).Ids);
        await admin.Commits.CommitAsync(
            queue.Name,
            starts.ToDictionary(one => one.Key, one => new GroupOffset(one.Value, -1, null)),
            isQueue: true
        );
    }

    private static (string Exchange, string Key) Split(string binding) =>
        binding.LastIndexOf(':') is var colon and >= 0 ? (binding[..colon], binding[(colon + 1)..]) : (binding, "");

    private async Task<CreationPlan> PlanDeclarationAsync(string host)
    {
        var unknown = queue.Settings.Keys.Except(KnownArguments, StringComparer.Ordinal);
        if (unknown.FirstOrDefault(key => !key.StartsWith("share.", StringComparison.Ordinal)) is { } name)
            throw new AdminException(
                $"{Excerpt.Of(name)} is not a queue argument. Use a share.* setting, or one of {string.Join(", ", KnownArguments)}.",
                AdminFault.InvalidInput
            );
        if (await _amqp.FindQueueAsync(host, queue.Name) is not null)
            throw new AdminException($"The queue {queue.Name} already exists.");
        // The first declaration in a virtual host creates its standard exchanges.
        foreach (var (exchange, _) in queue.Bindings.Select(Split).Where(one => !one.Exchange.StartsWith("amq.", StringComparison.Ordinal)))
        {
            if (!await _amqp.HasAsync("exchanges", host, exchange))
                throw new AdminException($"There is no exchange {exchange} in the virtual host {host}, or you lack permission to see it.");
        }

        return new(host, Topic: null, CreatesTopic: false);
    }

    private Task ConfigureAsync(bool validateOnly) =>
        queue.Settings.Count == 0
            ? Task.CompletedTask
            : admin.Configs.ApplyAsync(
                ResourceName.Group(queue.Name),
                [.. queue.Settings.Select(setting => new ConfigChange(setting.Key, ConfigChange.SetOperation, setting.Value))],
                validateOnly
            );
}

/// <summary>A queue to create.</summary>
/// <param name="Vhost">The virtual host; null for the default, and empty for a share group.</param>
/// <param name="Topic">The topic of a share group, which need not exist. The group begins at its first record.</param>
/// <param name="Settings">The arguments of an AMQP queue, or the settings of a share group.</param>
/// <param name="Bindings">Each as EXCHANGE or EXCHANGE:KEY.</param>
public sealed record NewQueue(string Name, string? Vhost, string? Topic, IReadOnlyDictionary<string, string> Settings, string[] Bindings);

/// <summary>Where a new queue is created: in a virtual host for AMQP, or on a topic for a share group.</summary>
public sealed record CreationPlan(string Vhost, string? Topic, bool CreatesTopic);
