using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Lets the name of an AMQP queue stand for its group and its topic, where no group and no topic has that name.</summary>
internal sealed class QueueNames(AdminClient admin)
{
    private readonly Dictionary<string, AmqpQueueStorage?> _found = new(StringComparer.Ordinal);

    public async Task<string> GroupAsync(string name) => (await FindAsync(name))?.Group ?? name;

    public async Task<string[]> GroupsAsync(string[] names)
    {
        var groups = new List<string>();
        foreach (var name in names)
            groups.Add(await GroupAsync(name));
        return [.. groups];
    }

    /// <summary>For a command that creates a missing group: with another topic than the queue's, the name is that of a new group.</summary>
    public async Task<string> GroupForAsync(string name, IEnumerable<string> topics) =>
        await FindAsync(name) is { } queue && topics.All(topic => topic == queue.Topic) ? queue.Group : name;

    /// <summary>Puts the topics of queues into a <see cref="TopicSelection"/>.</summary>
    public async Task<IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)>> SelectAsync(
        IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)> typed
    )
    {
        var selected = new List<(string, IReadOnlyList<int>?)>();
        foreach (var (topic, partitions) in typed)
            selected.Add(((await FindAsync(topic))?.Topic ?? topic, partitions));
        return selected;
    }

    public async Task<ResourceName> ResourceAsync(ResourceName typed) =>
        typed == ResourceName.Group(typed.Name) ? ResourceName.Group(await GroupAsync(typed.Name))
        : typed == ResourceName.Topic(typed.Name) && await FindAsync(typed.Name) is { } queue ? ResourceName.Topic(queue.Topic)
        : typed;

    private async Task<AmqpQueueStorage?> FindAsync(string name)
    {
        if (_found.TryGetValue(name, out var known))
            return known;
        var queue = await new AmqpReader(admin.Cluster).FindStorageAsync(name);
        var isMeant =
            queue is not null
            && queue.Group != name
            && !(await admin.Cluster.DescribeAsync(null)).Topics.ContainsKey(name)
            && await admin.Groups.FindAsync(name) is null;
        return _found[name] = isMeant ? queue : null;
    }
}
