using System.Buffers;
using System.Text;
using LogCluster.Admin.Logs;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// The dead letters that an interrupted redrive has delivered. Any writer of a target can set <c>x-redrive-of</c>, so a record counts only
/// if it also has the content of that letter. Not thread-safe.
/// </summary>
internal sealed class ArrivedLetters
{
    private readonly KeyHash _hash = new((ulong)Random.Shared.NextInt64(), (ulong)Random.Shared.NextInt64());
    private readonly HashSet<UInt128> _digests = [];
    private readonly HashSet<UInt128> _digestsWithoutHeaders = [];

    /// <summary>Registers a record that was found in a target topic.</summary>
    public void Add(ConsumedRecord record)
    {
        // A redrive uses no transactions, and a forger could abort its copy.
        if (record.HeaderText(QueueHeaders.RedriveOf) is not { } address || record.Producer is { IsTransactional: true })
            return;
        _digests.Add(DigestOf(address, record, record.Headers));
        _digestsWithoutHeaders.Add(DigestOf(address, record, []));
    }

    /// <summary>Returns whether a dead letter has already arrived in a target topic.</summary>
    /// <param name="letter">
    /// The dead letter, restored if possible. Even if it is not, the earlier redrive may have found its headers.
    /// </param>
    public bool Contains(DeadLetter letter)
    {
        var known = letter is { MayBeIncomplete: true, IsRestored: false } ? _digestsWithoutHeaders : _digests;
        return known.Count > 0 && known.Contains(DigestOf(letter.Record.Address, letter.Record, letter.OwnHeaders));
    }

    private UInt128 DigestOf(string address, ConsumedRecord record, IEnumerable<KeyValuePair<string, byte[]?>> headers)
    {
        var content = new ArrayBufferWriter<byte>();
        Append(Encoding.UTF8.GetBytes(address));
        Append(record.Key);
        Append(record.Value);
        foreach (var (name, value) in headers.Where(header => DeadLetter.IsRedriven(header.Key)))
        {
            Append(Encoding.UTF8.GetBytes(name));
            Append(value);
        }

        return _hash.Compute(content.WrittenSpan);

        void Append(byte[]? field)
        {
            content.Write(BitConverter.GetBytes(field?.Length ?? -1));
            content.Write(field.AsSpan());
        }
    }
}
