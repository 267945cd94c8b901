using LogCluster.Node.Controllers;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Stores the topic and group settings that admin tools send.</summary>
internal static class StoredSettings
{
    /// <summary>Changes settings as the node. The caller has checked the permission. Throws <see cref="RemotingException"/>.</summary>
    public static async Task StoreAsync(this RocketMqContext node, ConfigResource resource, params List<SettingChange> changes)
    {
        Fault? fault;
        try
        {
            fault = await node.Cluster.ConfigureAsync(resource, changes);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            fault = ControllerFaults.Of(e);
        }

        if (fault is not null)
            throw RemotingException.Of(fault.Code, $"change the settings of {resource.Name}", fault.Message);
    }
}
