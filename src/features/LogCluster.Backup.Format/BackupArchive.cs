using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Format;

/// <summary>The backup of one cluster: its points, packs and indexes. It has the errors of <see cref="BackupRepository"/>.</summary>
public sealed class BackupArchive(BackupRepository place, string id)
{
    public BackupRepository Place => place;

    public string Id => id;

    internal string PointsFolder => $"{id}/points/";

    internal string TopicsFolder => $"{id}/topics/";

    /// <summary>Oldest first.</summary>
    public async Task<List<PointName>> ListPointsAsync() =>
        [
            .. (await place.ListAsync(PointsFolder))
                .Select(PointName.Parse)
                .OfType<PointName>()
                .OrderBy(name => (name.Round.Term, name.Round.Number)),
        ];

    public Task<BackupPoint> ReadAsync(PointName name) => ReadMessageAsync(PointsFolder + name);

    /// <summary>The first of these points that is not damaged; null without one.</summary>
    /// <param name="damage">Gets the end of a sentence for each point that is skipped.</param>
    public async Task<(PointName Name, BackupPoint Point)?> ReadFirstAsync(IEnumerable<PointName> names, ICollection<string>? damage = null)
    {
        foreach (var name in names)
        {
            try
            {
                return (name, await ReadAsync(name));
            }
            catch (InvalidDataException e)
            {
                damage?.Add(e.Message);
            }
        }

        return null;
    }

    /// <summary>Whether the store still has this point.</summary>
    public async Task<bool> HasAsync(PointName name)
    {
        try
        {
            await place.ReadAsync(PointsFolder + name, 0, new byte[1]);
            return true;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    public Task WriteAsync(PointName name, BackupPoint point) => WriteMessageAsync(PointsFolder + name, point);

    public Task WritePackAsync(Uuid topicId, string name, ReadOnlyMemory<byte> batches) => place.PutAsync(KeyOf(topicId, name), batches);

    /// <summary>
    /// Reads the last byte of an extent. That shows a store that only says yes, and a directory that brokers do not share.
    /// </summary>
    public Task ConfirmAsync(Uuid topicId, Extent extent) =>
        place.ReadAsync(KeyOf(topicId, extent.Pack), extent.Position + extent.LengthBytes - 1, new byte[1]);

    /// <summary>Fills a buffer of the extent's length with its batches, and checks them.</summary>
    public async Task ReadAsync(Uuid topicId, Extent extent, Memory<byte> destination)
    {
        if (destination.IsEmpty)
            return;
        await place.ReadAsync(KeyOf(topicId, extent.Pack), extent.Position, destination);
        if (Crc32C.Compute(destination.Span) != (uint)extent.Checksum)
            throw place.Damaged(KeyOf(topicId, extent.Pack));
    }

    internal async Task<List<Extent>> ReadIndexAsync(Uuid topicId, IndexObject index) =>
        (await ReadMessageAsync(KeyOf(topicId, index.Name))).Topics is [var topic] && topic.Id == topicId
            ? topic.Extents
            : throw place.Damaged(KeyOf(topicId, index.Name));

    internal Task WriteIndexAsync(Uuid topicId, string name, List<Extent> extents) =>
        WriteMessageAsync(KeyOf(topicId, name), new() { Topics = [new() { Id = topicId, Extents = extents }] });

    private string KeyOf(Uuid topicId, string name) => $"{TopicsFolder}{topicId}/{name}";

    private async Task<BackupPoint> ReadMessageAsync(string key)
    {
        var header = new byte[PointCodec.HeaderBytes];
        await place.ReadAsync(key, 0, header);
        var rest = new byte[PointCodec.LengthOf(header) ?? throw place.Damaged(key)];
        await place.ReadAsync(key, header.Length, rest);
        return PointCodec.Decode(header, rest) ?? throw place.Damaged(key);
    }

    private async Task WriteMessageAsync(string key, BackupPoint message)
    {
        var (bytes, header) = (PointCodec.Encode(message), new byte[PointCodec.HeaderBytes]);
        await place.PutAsync(key, bytes);
        await place.ReadAsync(key, 0, header);
        if (!bytes.AsSpan().StartsWith(header))
            throw place.Damaged(key);
    }
}
