using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Adopts the object store of one broker for tiered storage. Requires ALTER_CONFIGS on the cluster.</summary>
public sealed class StoreAdoption(AdminClient admin, NodeId broker)
{
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(200);

    /// <summary>Returns the broker's store address. Throws <see cref="AdminException"/> if tiered storage is disabled there.</summary>
    public async Task<string> DescribeStoreAsync() =>
        bool.TryParse(await ReadAsync("remote.log.storage.system.enable"), out var isEnabled) && isEnabled
            ? await ReadAsync("logcluster.remote.log.storage.url") ?? "rsm.config.storage"
            : throw new AdminException($"Broker {broker} has no object store. Set logcluster.remote.log.storage.url, and restart it.");

    /// <summary>Waits until the broker has written a new marker. After a timeout, restores the previous store id and throws.</summary>
    public async Task ApplyAsync()
    {
        var previous = await ReadAsync(StoreIdSetting.Key);
        await SetAsync(StoreIdSetting.AdoptionBy(broker));
        for (var waited = TimeSpan.Zero; waited < admin.Cluster.Timeout; waited += PollPause)
        {
            await Task.Delay(PollPause, admin.Cluster.Time);
            if (await ReadAsync(StoreIdSetting.Key) is var id && StoreIdSetting.IsId(id) && id != previous)
                return;
        }

        await SetAsync(previous);
        throw new AdminException($"Broker {broker} did not write a marker to its object store. The health check names the cause.");
    }

    private Task<string?> ReadAsync(string key) => admin.Configs.ReadAsync(ResourceName.Broker(broker), key);

    private Task SetAsync(string? value) =>
        admin.Configs.ApplyAsync(
            ResourceName.Find("broker", "")!,
            [new(StoreIdSetting.Key, value is null ? ConfigChange.DeleteOperation : ConfigChange.SetOperation, value)],
            validateOnly: false
        );
}
