using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// The backup of one cluster: its restore points, packs and indexes. Its methods throw the same exceptions as
/// <see cref="BackupRepository"/>.
/// </summary>
public sealed class BackupArchive(BackupRepository repository, string id)
{
    /// <summary>
    /// The PBKDF2 iteration count for signing. It matches credential encryption, so signatures offer no faster way to guess the key.
    /// </summary>
    private const int KeyIterations = 210_000;

    private volatile Tuple<string, byte[]>? _signingKey;

    /// <summary>The size of the first read of a restore point or an index. Most of them need no second request.</summary>
    private static int FirstReadBytes => Knob.Of(256 << 10, min: RestorePointCodec.HeaderBytes);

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

    public async Task<StoredPoint> ReadAsync(RestorePointName name)
    {
        var (point, signed, signature) = await ReadMessageAsync(PointsPrefix + name);
        return new(name, point) { Signed = signed, Signature = signature };
    }

    /// <summary>Verifies a restore point's signature. Returns null if it is valid for the key, or else the reason as a clause.</summary>
    public string? FindSignatureFault(StoredPoint stored, string key) =>
        !stored.Signature.Span.ContainsAnyExcept((byte)0) ? "the restore point is unsigned"
        : CryptographicOperations.FixedTimeEquals(stored.Signature.Span, Sign(stored.Name, stored.Signed, key)) ? null
        : "the restore point was modified, or was signed with another key";

    /// <summary>Returns a short value that identifies a key, and is as costly to reverse as a signature; empty without a key.</summary>
    public string FingerprintOf(string key) =>
        key.Length == 0 ? "" : Convert.ToHexString(Sign(new(new(0, 0), 0), default, key), 0, sizeof(int));

    /// <summary>Reads the first intact restore point in the list; null if all are corrupt.</summary>
    /// <param name="damage">Receives the reason, as a clause, for each skipped restore point.</param>
    /// <param name="key">The key that must have signed the restore point; null disables the signature check.</param>
    public async Task<StoredPoint?> ReadFirstAsync(
        IEnumerable<RestorePointName> names,
        ICollection<string>? damage = null,
        string? key = null
    )
    {
        foreach (var name in names)
        {
            try
            {
                var stored = await ReadAsync(name);
                if (key is null || FindSignatureFault(stored, key) is null)
                    return stored;
                damage?.Add($"{repository}/{PointsPrefix}{name} has no valid signature");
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

    /// <summary>Writes a restore point.</summary>
    /// <param name="key">Signs the restore point; empty for no signature.</param>
    public Task WriteAsync(RestorePointName name, RestorePoint point, string key) =>
        WriteMessageAsync(PointsPrefix + name, RestorePointCodec.Encode(point, bytes => Sign(name, bytes, key)));

    public Task WritePackAsync(Uuid topicId, string name, ReadOnlyMemory<byte> batches) =>
        repository.PutAsync(KeyOf(topicId, name), batches);

    /// <summary>
    /// Confirms an upload by reading its last byte. This detects a store that drops writes, and a directory that brokers do not share.
    /// </summary>
    public Task ConfirmAsync(Uuid topicId, Extent extent) =>
        repository.ReadAsync(KeyOf(topicId, extent.Pack), extent.Position + extent.LengthBytes - 1, new byte[1]);

    internal async Task<List<Extent>> ReadIndexAsync(Uuid topicId, IndexObject index) =>
        (await ReadMessageAsync(KeyOf(topicId, index.Name))).Point.Topics is [var topic] && topic.Id == topicId
            ? topic.Extents
            : throw repository.Damaged(KeyOf(topicId, index.Name));

    internal Task WriteIndexAsync(Uuid topicId, string name, List<Extent> extents) =>
        WriteMessageAsync(KeyOf(topicId, name), RestorePointCodec.Encode(new() { Topics = [new() { Id = topicId, Extents = extents }] }));

    internal string KeyOf(Uuid topicId, string name) => $"{TopicsPrefix}{topicId}/{name}";

    /// <summary>Computes an HMAC-SHA256 that includes the object name, so an old restore point cannot be replayed as a new one.</summary>
    private byte[] Sign(RestorePointName name, ReadOnlyMemory<byte> bytes, string key)
    {
        if (key.Length == 0)
            return new byte[RestorePointCodec.SignatureBytes];
        OpenSsl.Require();
        if (_signingKey is not { } derived || derived.Item1 != key)
        {
            var salt = Encoding.UTF8.GetBytes(PointsPrefix);
            _signingKey = derived = new(
                key,
                Rfc2898DeriveBytes.Pbkdf2(key, salt, KeyIterations, HashAlgorithmName.SHA512, RestorePointCodec.SignatureBytes)
            );
        }

        using var mac = IncrementalHash.CreateHMAC(HashAlgorithmName.SHA256, derived.Item2);
        mac.AppendData(Encoding.UTF8.GetBytes($"{name}\n"));
        mac.AppendData(bytes.Span);
        return mac.GetHashAndReset();
    }

    private async Task<(RestorePoint Point, ReadOnlyMemory<byte> Signed, byte[] Signature)> ReadMessageAsync(string key)
    {
        using var first = new PooledBuffer(FirstReadBytes);
        var count = await repository.ReadUpToAsync(key, 0, first.Memory) - RestorePointCodec.HeaderBytes;
        if (count < 0 || RestorePointCodec.LengthOf(first.Span) is not { } length)
            throw repository.Damaged(key);
        var rest = new byte[length];
        first.Span.Slice(RestorePointCodec.HeaderBytes, Math.Min(count, length)).CopyTo(rest);
        if (count < length)
            await repository.ReadAsync(key, RestorePointCodec.HeaderBytes + count, rest.AsMemory(count));
        return RestorePointCodec.Decode(first.Span, rest) ?? throw repository.Damaged(key);
    }

    private async Task WriteMessageAsync(string key, byte[] bytes)
    {
        var header = new byte[RestorePointCodec.HeaderBytes];
        await repository.PutAsync(key, bytes);
        await repository.ReadAsync(key, 0, header);
        if (!bytes.AsSpan().StartsWith(header))
            throw repository.Damaged(key);
    }
}

/// <summary>A restore point with its object name. <see cref="BackupArchive.FindSignatureFault"/> authenticates it.</summary>
public sealed record StoredPoint(RestorePointName Name, RestorePoint Point)
{
    internal ReadOnlyMemory<byte> Signed { get; init; }

    internal ReadOnlyMemory<byte> Signature { get; init; }
}
