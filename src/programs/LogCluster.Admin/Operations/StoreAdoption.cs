using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Operations;

/// <summary>Adopts the object store of one broker for tiered storage. Requires ALTER_CONFIGS on the cluster.</summary>
public sealed class StoreAdoption(AdminClient admin, NodeId broker)
{
    /// <summary>How long a request stays valid. It allows for clock skew between this client and the broker.</summary>
    private const long RequestLifetimeMs = 120_000;

    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(200);

    /// <summary>Returns the broker's store address. Throws <see cref="AdminException"/> if tiered storage is disabled there.</summary>
    public async Task<string> PlanAsync() =>
        bool.TryParse(await ReadAsync("remote.log.storage.system.enable"), out var isEnabled) && isEnabled
            ? await ReadAsync("logcluster.remote.log.storage.url") ?? "rsm.config.storage"
            : throw new AdminException($"Broker {broker} has no object store. Set logcluster.remote.log.storage.url, and restart it.");

    /// <summary>Returns the problem that the broker reports for its store, as a clause; null if none is known.</summary>
    public async Task<string?> FindProblemAsync() =>
        (await new DirectoryClient(admin.Cluster).DescribeAsync().IfAllowedAsync())
            ?.FirstOrDefault(directory => directory.Broker == broker && directory.StoreProblem is not null)
            ?.StoreProblem;

    /// <summary>
    /// Requests the adoption, and waits until the broker has written a new marker to the store. After a timeout, restores the previous
    /// store id and throws.
    /// </summary>
    public async Task ApplyAsync()
    {
        var previous = StoreIdSetting.IdOf(await ReadAsync(StoreIdSetting.Key));
        var expiresMs = admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds() + RequestLifetimeMs;
        await SetAsync(StoreIdSetting.AdoptionBy(broker, expiresMs, previous));
        for (var waited = TimeSpan.Zero; waited < admin.Cluster.Timeout; waited += PollPause)
        {
            await Task.Delay(PollPause, admin.Cluster.Time);
            if (await ReadAsync(StoreIdSetting.Key) is { } id && IsAdopted(id))
                return;
        }

        await SetAsync(previous);
        throw new AdminException($"Broker {broker} did not write a marker to its object store. Check its health, and for clock skew.");

        bool IsAdopted(string id) => StoreIdSetting.IsId(id) && id != previous && StoreIdSetting.AdoptedMsOf(id) is not null;
    }

    private Task<string?> ReadAsync(string key) => admin.Configs.ReadAsync(ResourceName.Broker(broker), key);

    private Task SetAsync(string? value) =>
        admin.Configs.ApplyAsync(
            ResourceName.Find("broker", "")!,
            [new(StoreIdSetting.Key, value is null ? ConfigChange.DeleteOperation : ConfigChange.SetOperation, value)],
            validateOnly: false
        );
}
