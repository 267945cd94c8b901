using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Groups;

/// <summary>The consumer groups that this node's connections use. Thread-safe.</summary>
internal sealed class LocalGroups(RocketMqContext node, GroupCommands coordinator)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, LocalGroup> _groups = new(StringComparer.Ordinal);

    public List<LocalGroup> All
    {
        get
        {
            lock (_lock)
                return [.. _groups.Values];
        }
    }

    public LocalGroup? Find(string id)
    {
        lock (_lock)
            return _groups.GetValueOrDefault(id);
    }

    /// <summary>Checks READ on a group, and adds the request's connection to it.</summary>
    public LocalGroup Enter(Request request, string id)
    {
        request.RequireGroup(GroupAccess.CheckGroupCommit, id);
        lock (_lock)
        {
            var group = Find(id) ?? new(id, node, coordinator, _lock, onClosed: () => _groups.Remove(id));
            group.Admit(request.Client);
            if (_groups.TryAdd(id, group))
                node.Spawn(group.RunAsync);
            return group;
        }
    }

    /// <summary>Removes a connection from a group. Completes when the coordinator has responded to the next report.</summary>
    public Task LeaveAsync(RemotingClient client, string id)
    {
        Find(id)?.Leave(client);
        return Find(id)?.DemandReportAsync() ?? Task.CompletedTask;
    }
}
