using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster</c>: describes and decommissions the nodes of a cluster.</summary>
internal static class ClusterCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "cluster",
            "Inspect the cluster, decommission nodes, and finalize upgrades.",
            "logctl cluster describe",
            "logctl cluster logdirs",
            "logctl cluster drain 4 --execute"
        )
        {
            ClusterDescribeCommand.Create(common),
            ClusterCheckCommand.Create(common),
            ClusterLogdirsCommand.Create(common),
            ClusterDrainCommand.Create(common),
            ClusterForgetCommand.Create(common),
            ClusterFinalizeCommand.Create(common),
            ClusterAdoptStoreCommand.Create(common),
            ClusterAcceptClockCommand.Create(common),
        };
}

/// <summary>
/// <c>logctl cluster describe</c>: lists the nodes. It shows feature levels with <c>--features</c>, and each broker's API versions with
/// <c>--apis</c>.
/// </summary>
internal static class ClusterDescribeCommand
{
    private static readonly string[] BrokerOnly = ["broker"];
    private static readonly string[] ControllerOnly = ["controller"];
    private static readonly string[] Both = ["broker", "controller"];

    public static LogctlCommand Create(CommonOptions common)
    {
        var features = new Option<bool>("--features") { Description = "Show the feature levels of the cluster instead." };
        var apis = new Option<bool>("--apis") { Description = "Show the API versions of each broker instead." };
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "describe",
            "Describe the cluster, its brokers and their supported features.",
            "logctl cluster describe",
            "logctl cluster describe --features",
            "logctl cluster describe --apis -o csv"
        )
        {
            features,
            apis,
            watch,
        }.WithAction(common, context =>
        {
            if (context.Get(features) && context.Get(apis))
                throw new WrongCommandLineException("Use --features or --apis, not both.");
            return WatchOption.RunAsync(context, watch, () => context.Get(features) ? ShowFeaturesAsync(context)
                : context.Get(apis) ? ShowApisAsync(context)
                : ShowBrokersAsync(context));
        });
    }

    private static async Task ShowBrokersAsync(CommandContext context)
    {
        var brokers = await context.Admin.Nodes.DescribeBrokersAsync();
        var metadata = await context.Cluster.DescribeAsync(null);
        var partitions = metadata.Topics.Values.SelectMany(topic => topic.Partitions).ToList();
        var quorum = await context.Cluster.Quorum.TryDescribeAsync();
        var controllers = quorum?.Partition.CurrentVoters.FindAll(voter => brokers.All(broker => broker.Info.Id.Value != voter.ReplicaId))
            ?? [];
        var programs = await context.Admin.Nodes.FindProgramsAsync(brokers, controllers.ConvertAll(voter => voter.ReplicaId));
        using var rows = context.Rows(
            "clusterId",
            "broker",
            "host",
            "port",
            "rack",
            "roles",
            "controller",
            "fenced",
            "responds",
            "lastFetchSeconds|last fetch",
            "leads",
            "replicas",
            "program",
            "version"
        );
        foreach (var (broker, isFenced, responds) in brokers)
        {
            var id = broker.Id.Value;
            rows.Write(
                metadata.ClusterId,
                id,
                broker.Address.Host,
                broker.Address.Port,
                broker.Rack,
                quorum is null ? null
                    : quorum.IsVoter(id) ? Both
                    : BrokerOnly,
                // A broker names itself, because it forwards the requests for the controller. The quorum knows the active one.
                quorum is null
                    ? null
                    : id == quorum.Partition.LeaderId,
                Shown.BadIf(isFenced, isFenced),
                Shown.BadIf(!responds, responds),
                LastFetch(quorum, id),
                partitions.Count(partition => partition.Leader == broker.Id),
                partitions.Count(partition => partition.Replicas.Contains(id)),
                programs.GetValueOrDefault(id)?.Name,
                programs.GetValueOrDefault(id)?.Version
            );
        }

        foreach (var voter in controllers)
        {
            var listener = quorum!.ListenersOf(voter.ReplicaId) is [var first, ..] ? first : null;
            rows.Write(
                metadata.ClusterId,
                voter.ReplicaId,
                listener?.Host,
                listener is null ? null : (int)listener.Port,
                null,
                ControllerOnly,
                voter.ReplicaId == quorum.Partition.LeaderId,
                false,
                null,
                LastFetch(quorum, voter.ReplicaId),
                0,
                0,
                programs.GetValueOrDefault(voter.ReplicaId)?.Name,
                programs.GetValueOrDefault(voter.ReplicaId)?.Version
            );
        }
    }

    /// <summary>
    /// Formats the time since a node last fetched the metadata log. This shows the liveness of controllers, which have no client address to
    /// probe.
    /// </summary>
    private static Shown LastFetch(QuorumInfo? quorum, int node)
    {
        var seconds = quorum?.SecondsSinceFetch(node);
        return new Shown(
            seconds,
            seconds is null ? null : $"{Units.Duration(seconds.Value)} ago",
            seconds > QuorumInfo.SilenceSecondsMax ? Tone.Bad : Tone.Plain
        );
    }

    private static async Task ShowFeaturesAsync(CommandContext context)
    {
        var versions = await (await context.Cluster.AnyAsync()).DescribeFeaturesAsync();
        using var rows = context.Rows("feature", "level", "supportedMin", "supportedMax");
        foreach (var feature in versions.SupportedFeatures.OrderBy(feature => feature.Name, StringComparer.Ordinal))
        {
            var level = versions.FinalizedFeatures.Find(finalized => finalized.Name == feature.Name)?.MaxVersionLevel ?? 0;
            rows.Write(feature.Name, (int)level, (int)feature.MinVersion, (int)feature.MaxVersion);
        }
    }

    private static async Task ShowApisAsync(CommandContext context)
    {
        var metadata = await context.Cluster.DescribeAsync([]);
        using var rows = context.Rows("broker", "key", "api", "versionMin", "versionMax", "usedByLogctl");
        var silent = await context.Cluster.Probes.FindSilentAsync();
        foreach (var broker in metadata.Brokers.Values.Where(broker => !silent.Contains(broker.Id.Value)))
        {
            var connection = await context.Cluster.ConnectAsync(broker.Id);
            foreach (var api in connection.Versions.ApiKeys.OrderBy(api => api.ApiKey))
            {
                var ours = ApiVersions.Find(api.ApiKey);
                var used =
                    ours is null ? null
                    : connection.Supports(ours.Key) ? connection.Negotiate(ours.Key)
                    : (int?)null;
                rows.Write(broker.Id.Value, (int)api.ApiKey, ours?.Name ?? "unknown", (int)api.MinVersion, (int)api.MaxVersion, used);
            }
        }
    }
}
