using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Node.Settings;

/// <summary>
/// The configuration of this node with its dynamic values from the metadata (KIP-226). <see cref="Current"/> may be read from any thread;
/// the metadata follower calls <see cref="Apply"/>.
/// </summary>
public sealed class LiveConfig(NodeId self, NodeConfig started)
{
    private readonly ConfigResource _own = ConfigResource.Broker(self.ToString());
    private volatile NodeConfig _current = started;

    public NodeConfig Current => _current;

    /// <summary>Raised by the metadata loader after each change.</summary>
    public event Action<NodeConfig>? Changed;

    /// <summary>Applies the dynamic values of the image. Returns true if they changed.</summary>
    public bool Apply(MetadataImage image)
    {
        var next = _current.WithDynamic(image.ConfigsOf(_own), image.ConfigsOf(ConfigResource.AllBrokers));
        if (ReferenceEquals(next, _current))
            return false;
        _current = next;
        Changed?.Invoke(next);
        return true;
    }
}
