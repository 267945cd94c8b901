using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Groups;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Resolves an AMQP queue name to its group or topic, unless a group or topic has that name itself.</summary>
internal sealed class QueueNames(AdminClient admin)
{
    private readonly Dictionary<string, AmqpQueueStorage?> _found = new(StringComparer.Ordinal);
    private List<AmqpQueueStorage>? _all;

    public async Task<string> GroupAsync(string name) => (await FindAsync(name))?.Group ?? name;

    public async Task<string[]> GroupsAsync(string[] names)
    {
        var groups = new List<string>();
        foreach (var name in names)
            groups.Add(await GroupAsync(name));
        return [.. groups];
    }

    /// <summary>
    /// Resolves a queue name to its group, for commands that create missing groups. If any given topic is not the queue's, the name is
    /// returned unchanged.
    /// </summary>
    public async Task<string> GroupForAsync(string name, IEnumerable<string> topics) =>
        await FindAsync(name) is { } queue && topics.All(topic => topic == queue.Topic) ? queue.Group : name;

    public async Task<string> TopicAsync(string name) =>
        await IsTopicAsync(name) ? name : (await new ManagementClient(admin.Cluster).FindStorageAsync(name))?.Topic ?? name;

    /// <summary>Resolves a destination name to a topic. Rejects a queue in another virtual host, which other users might read.</summary>
    /// <param name="host">
    /// The messages' virtual host, whose queues take precedence over topics. If empty, topics take precedence over queues in "/".
    /// </param>
    public async Task<string> TargetInAsync(string host, string name)
    {
        var named = (await AllAsync()).FindAll(queue => queue.Name == name);
        var own = named.Find(queue => queue.Vhost == (host.Length > 0 ? host : ManagementClient.DefaultHost));
        if (own is not null && host.Length > 0)
            return own.Topic;
        // An upgraded cluster may have queues whose topic has no suffix.
        if (await IsTopicAsync(name) && !named.Exists(queue => queue != own && queue.Topic == name && queue.Group == name))
            return name;
        if (own is null && named is [var other, ..])
            throw new LogctlException($"The queue {name} is in another virtual host, '{other.Vhost}'. Its topic is {other.Topic}.");
        return own?.Topic ?? name;
    }

    /// <summary>Resolves an optional destination name in the virtual host of a source group or topic.</summary>
    public async Task<string?> OptionalTargetAsync(string source, string? name) =>
        name is null ? null : await TargetInAsync((await AllAsync()).Find(queue => queue.Group == source)?.Vhost ?? "", name);

    /// <summary>Resolves an optional topic or queue name to a topic; null if no name is given.</summary>
    public async Task<string?> OptionalTopicAsync(string? name) => name is null ? null : await TopicAsync(name);

    public async Task<string[]> TopicsAsync(string[] names)
    {
        var topics = new List<string>();
        foreach (var name in names)
            topics.Add(await TopicAsync(name));
        return [.. topics];
    }

    /// <summary>Returns the name of the queue stored in a topic, or the topic name if no single queue matches.</summary>
    public async Task<string> NameOfTopicAsync(string topic) =>
        (await AllAsync()).FindAll(queue => queue.Topic == topic) is [var only] ? only.Name : topic;

    /// <summary>
    /// Prints a note on stderr for each group that belongs to an AMQP queue, because AMQP consumers are not listed as members.
    /// </summary>
    public async Task NoteGroupsAsync(IEnumerable<GroupDescription> groups)
    {
        foreach (var group in groups.Where(group => group.IsQueue))
        {
            if ((await AllAsync()).Find(queue => queue.Group == group.Group) is not { } owner)
                continue;
            var words = QueueText.WordsFor(owner.Name, owner.Vhost);
            CommandContext.Errors.WriteLine(
                SafeText.Escape(
                    $"{group.Group} is the AMQP queue {owner.Name}, whose consumers are not group members. See: logctl queues "
                        + $"describe {words}"
                )
            );
        }
    }

    /// <summary>Replaces the queue names in a <see cref="TopicSelection"/> with the names of their topics.</summary>
    public async Task<IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)>> SelectAsync(
        IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)> typed
    )
    {
        var selected = new List<(string, IReadOnlyList<int>?)>();
        foreach (var (topic, partitions) in typed)
            selected.Add((await TopicAsync(topic), partitions));
        return selected;
    }

    public async Task<ResourceName> ResourceAsync(ResourceName typed) =>
        typed == ResourceName.Group(typed.Name) ? ResourceName.Group(await GroupAsync(typed.Name))
        : typed == ResourceName.Topic(typed.Name) && await FindAsync(typed.Name) is { } queue ? ResourceName.Topic(queue.Topic)
        : typed;

    private async Task<bool> IsTopicAsync(string name) => (await admin.Cluster.DescribeCachedAsync([name])).Topics.ContainsKey(name);

    private async Task<List<AmqpQueueStorage>> AllAsync() => _all ??= await new ManagementClient(admin.Cluster).StorageAsync();

    private async Task<AmqpQueueStorage?> FindAsync(string name)
    {
        if (_found.TryGetValue(name, out var known))
            return known;
        var queue = await new ManagementClient(admin.Cluster).FindStorageAsync(name);
        var isMeant =
            queue is not null
            && queue.Group != name
            && !(await admin.Cluster.DescribeAsync(null)).Topics.ContainsKey(name)
            && await admin.Groups.FindAsync(name) is null;
        return _found[name] = isMeant ? queue : null;
    }
}
