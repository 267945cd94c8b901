using System.Diagnostics.Metrics;
using LogCluster.Storage;

namespace LogCluster.Tiering.Objects;

/// <summary>The tiered storage metrics of a node. Thread-safe.</summary>
public sealed class TieringMetrics
{
    private readonly Counter<long> _transferred;
    private readonly Counter<long> _errors;

    /// <summary>Registers the tiered storage metrics.</summary>
    /// <param name="led">The tiered partitions that this node leads.</param>
    /// <param name="isFailing">Returns whether this node has a broker-wide problem with its store.</param>
    public TieringMetrics(Meter meter, Func<IEnumerable<RemoteStatus>> led, Func<bool> isFailing)
    {
        _transferred = meter.CreateCounter<long>(
            "logcluster.remote.transferred",
            "By",
            "Bytes uploaded to and downloaded from tiered storage."
        );
        _errors = meter.CreateCounter<long>("logcluster.remote.errors", null, "Object store requests that failed or timed out.");
        foreach (var operation in Enum.GetValues<BucketOperation>())
            _errors.Add(0, LabelOf(operation));
        meter.CreateObservableGauge(
            "logcluster.remote.size",
            () => led().Sum(status => status.RemoteBytes),
            "By",
            "Bytes in tiered storage, for the partitions that this node leads."
        );
        meter.CreateObservableGauge(
            "logcluster.remote.pending",
            () => led().Sum(status => status.PendingBytes),
            "By",
            "Bytes of sealed segments that are waiting for upload, for the partitions that this node leads."
        );
        meter.CreateObservableGauge(
            "logcluster.remote.failing.partitions",
            () => led().Count(status => status.Problem is not null),
            null,
            "Partitions led by this node whose uploads, remote deletions or remote reads fail, or whose uploads lag."
        );
        meter.CreateObservableGauge(
            "logcluster.remote.store.failing",
            () => isFailing() ? 1 : 0,
            null,
            "1 if this node cannot verify its object store, or cannot delete the objects of a deleted topic."
        );
    }

    public void OnTransferred(BucketOperation operation, long bytes) => _transferred.Add(bytes, LabelOf(operation));

    public void OnFailed(BucketOperation operation) => _errors.Add(1, LabelOf(operation));

    private static KeyValuePair<string, object?> LabelOf(BucketOperation operation) => new("operation", operation.ToString());
}

/// <summary>The kinds of object store operation. The names are metric label values.</summary>
public enum BucketOperation
{
    Copy,
    Read,
    Delete,
}
