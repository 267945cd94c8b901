using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// The backup of one cluster: its restore points, packs and indexes. It has the errors of <see cref="BackupRepository"/>.
/// </summary>
public sealed class BackupArchive(BackupRepository repository, string id)
{
    public BackupRepository Repository => repository;

    public string Id => id;

    internal string PointsPrefix => $"{id}/points/";

    internal string TopicsPrefix => $"{id}/topics/";

    /// <summary>Lists the restore points, oldest first.</summary>
    public async Task<List<RestorePointName>> ListPointsAsync() =>
        [
            .. (await repository.ListAsync(PointsPrefix))
                .Select(RestorePointName.Parse)
                .OfType<RestorePointName>()
                .OrderBy(name => (name.Round.Epoch, name.Round.Number)),
        ];

    public Task<RestorePoint> ReadAsync(RestorePointName name) => ReadMessageAsync(PointsPrefix + name);

    /// <summary>Reads the first intact restore point among these; null if all are corrupt.</summary>
    /// <param name="damage">Gets the end of a sentence for each point that is skipped.</param>
    public async Task<(RestorePointName Name, RestorePoint Point)?> ReadFirstAsync(
        IEnumerable<RestorePointName> names,
        ICollection<string>? damage = null
    )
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

    /// <summary>Whether the store still has this restore point.</summary>
    public async Task<bool> HasAsync(RestorePointName name)
    {
        try
        {
            await repository.ReadAsync(PointsPrefix + name, 0, new byte[1]);
            return true;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    public Task WriteAsync(RestorePointName name, RestorePoint point) => WriteMessageAsync(PointsPrefix + name, point);

    public Task WritePackAsync(Uuid topicId, string name, ReadOnlyMemory<byte> batches) =>
        repository.PutAsync(KeyOf(topicId, name), batches);

    /// <summary>
    /// Confirms an upload by reading its last byte. This detects a store that drops writes, and a directory that brokers do not share.
    /// </summary>
    public Task ConfirmAsync(Uuid topicId, Extent extent) =>
        repository.ReadAsync(KeyOf(topicId, extent.Pack), extent.Position + extent.LengthBytes - 1, new byte[1]);

    /// <summary>Fills a buffer of the extent's length with its batches, and checks them.</summary>
    public async Task ReadAsync(Uuid topicId, Extent extent, Memory<byte> destination)
    {
        if (destination.IsEmpty)
            return;
        await repository.ReadAsync(KeyOf(topicId, extent.Pack), extent.Position, destination);
        if (Crc32C.Compute(destination.Span) != (uint)extent.Checksum)
            throw repository.Damaged(KeyOf(topicId, extent.Pack));
    }

    internal async Task<List<Extent>> ReadIndexAsync(Uuid topicId, IndexObject index) =>
        (await ReadMessageAsync(KeyOf(topicId, index.Name))).Topics is [var topic] && topic.Id == topicId
            ? topic.Extents
            : throw repository.Damaged(KeyOf(topicId, index.Name));

    internal Task WriteIndexAsync(Uuid topicId, string name, List<Extent> extents) =>
        WriteMessageAsync(KeyOf(topicId, name), new() { Topics = [new() { Id = topicId, Extents = extents }] });

    private string KeyOf(Uuid topicId, string name) => $"{TopicsPrefix}{topicId}/{name}";

    private async Task<RestorePoint> ReadMessageAsync(string key)
    {
        var header = new byte[RestorePointCodec.HeaderBytes];
        await repository.ReadAsync(key, 0, header);
        var rest = new byte[RestorePointCodec.LengthOf(header) ?? throw repository.Damaged(key)];
        await repository.ReadAsync(key, header.Length, rest);
        return RestorePointCodec.Decode(header, rest) ?? throw repository.Damaged(key);
    }

    private async Task WriteMessageAsync(string key, RestorePoint message)
    {
        var (bytes, header) = (RestorePointCodec.Encode(message), new byte[RestorePointCodec.HeaderBytes]);
        await repository.PutAsync(key, bytes);
        await repository.ReadAsync(key, 0, header);
        if (!bytes.AsSpan().StartsWith(header))
            throw repository.Damaged(key);
    }
}
