using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>The bytes of a <c>cacheable</c> part of a message in one version. Immutable.</summary>
internal sealed class EncodedPart
{
    private readonly short _version;
    private readonly byte[] _bytes;

    public EncodedPart(Action<WireWriter, short> write, short version)
    {
        using var writer = new WireWriter();
        write(writer, version);
        Invariant.Check(writer.Regions.Count == 0);
        (_version, _bytes) = (version, writer.WrittenSpan.ToArray());
    }

    public void Write(WireWriter writer, short version)
    {
        Invariant.Check(version == _version);
        writer.WriteRaw(_bytes);
    }
}
