using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;

namespace LogCluster.Node.Modules;

/// <summary>
/// The components of a node in dependency order. They start in that order, and stop in reverse order. All components are added before
/// the first metadata image; afterwards the list is immutable.
/// </summary>
public sealed class NodeParts : INodePart, IDisposable
{
    private readonly List<INodePart> _parts = [];

    /// <summary>Appends a component, takes ownership of it, and returns it.</summary>
    public T Add<T>(T part)
        where T : INodePart
    {
        _parts.Add(part);
        return part;
    }

    public IEnumerable<T> OfType<T>() => _parts.OfType<T>();

    /// <summary>Returns the component of a type; null if this node has none.</summary>
    public T? Find<T>()
        where T : class, INodePart => OfType<T>().FirstOrDefault();

    /// <summary>Returns a component that every node has.</summary>
    public T Require<T>()
        where T : class, INodePart =>
        Find<T>() ?? throw new InvalidOperationException($"No earlier module has installed {typeof(T).Name}.");

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) => _parts.ForEach(part => part.Apply(image, touched));

    public void CheckMetadata() => _parts.ForEach(part => part.CheckMetadata());

    public void Start(ControllerClient controller) => _parts.ForEach(part => part.Start(controller));

    public async Task OnUnfencedAsync(CancellationToken stop)
    {
        foreach (var part in _parts)
            await part.OnUnfencedAsync(stop);
    }

    public void OnLogRecovered() => _parts.ForEach(part => part.OnLogRecovered());

    public async Task DrainAsync()
    {
        foreach (var part in _parts)
            await part.PrepareDrainAsync();
        foreach (var draining in _parts.ConvertAll(part => part.DrainAsync()))
            await draining;
    }

    public async Task AbortWaitsAsync()
    {
        foreach (var part in Enumerable.Reverse(_parts))
            await part.AbortWaitsAsync();
    }

    public async Task StopAsync()
    {
        foreach (var part in Enumerable.Reverse(_parts))
            await part.StopAsync();
    }

    public void Dispose()
    {
        foreach (var part in _parts.OfType<IDisposable>())
            part.Dispose();
    }
}
