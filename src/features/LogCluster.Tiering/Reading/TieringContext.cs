using LogCluster.Core.Buffers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Storage.Objects;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Segments;
using Microsoft.Extensions.Logging;

namespace LogCluster.Tiering.Reading;

/// <summary>The runtime of tiered storage, with the components that all tiered logs of a node share. Thread-safe.</summary>
public sealed class TieringContext : FeatureRuntime
{
    /// <summary>Creates the shared components without starting their loops.</summary>
    /// <param name="downloads">The pool for downloads. When it is exhausted, readers of remote records take turns.</param>
    public TieringContext(ModuleHost host, IObjectStore store, BucketSettings settings, MemoryBudget downloads)
        : base(host, "tiered storage")
    {
        Router = host.OpenRouter("remote-log-metadata");
        Bucket = new(store, settings, host.Node.Live, Time);
        Cache = new(downloads, host.Node.Live, Time, reason => Runtime.Failures.Report(FailureDomain.BackgroundLoop, "downloads", reason));
        var topic = new MetadataTopic(this, settings);
        Catalog = new(new(Partitions, Router), Services.Gate, Services.ProduceOver(Router), () => Image, topic.FindOrCreateAsync, Time);
        Identity = new(this, Bucket, Catalog);
        Rules = host.Node.InjectedOr(TieringRules.Default);
        Logger = LogOf(LogArea.Storage);
    }

    public override MetadataImage Image => IncomingImage;

    public LeaderRouter Router { get; }

    public Bucket Bucket { get; }

    public DownloadCache Cache { get; }

    public SegmentCatalog Catalog { get; }

    public StoreIdentity Identity { get; }

    public TieringRules Rules { get; }

    public ILogger Logger { get; }
}
