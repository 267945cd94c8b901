using LogCluster.Broker.Parts;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Changes the probe of every simulated node that the current thread starts, until it is disposed.</summary>
internal sealed class ProbeOverride : IDisposable
{
    private static readonly ThreadLocal<Func<NodeProbe, NodeProbe>?> Change = new();

    public ProbeOverride(Func<NodeProbe, NodeProbe> change) => Change.Value = change;

    public static NodeProbe Apply(NodeProbe probe) => Change.Value?.Invoke(probe) ?? probe;

    public void Dispose() => Change.Value = null;
}
