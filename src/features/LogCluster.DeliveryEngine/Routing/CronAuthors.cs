using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Records the producer of a cron message, whose permissions apply to each occurrence. Logs do not store authors, so the leader adds a
/// header before appending.
/// </summary>
internal static class CronAuthors
{
    /// <summary>The maximum uncompressed size of a batch with a cron message, because the leader must rebuild such batches.</summary>
    public const int BatchBytesMax = 16 << 20;

    /// <summary>
    /// Returns a cron message's author. Returns null if the message predates the header, or came from an anonymous client on an open
    /// cluster.
    /// </summary>
    public static Caller? Author(this ExchangeMessage message) => Caller.TryParse(message.Text(QueueHeaders.CronAuthor));

    /// <summary>
    /// Copies a batch, and sets the author header of each cron message, replacing any existing value. Returns null if the batch is too
    /// large.
    /// </summary>
    public static byte[]? Sign(in RecordBatchView batch, Caller author)
    {
        using var signed = new RecordBatchBuilder
        {
            Codec = batch.Header.Codec,
            ProducerId = batch.Header.ProducerId,
            ProducerEpoch = batch.Header.ProducerEpoch,
            BaseSequence = batch.Header.BaseSequence,
            IsTransactional = batch.Header.IsTransactional,
        };
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            var headers = ExchangeMessages
                .CopyOf(record, withValue: false)
                .Headers.ConvertAll(header => new RecordHeader(header.Name, header.Value));
            if (headers.Exists(header => header.Key == QueueHeaders.Cron))
            {
                // A forged header keeps its place, because the last headers of a record have a meaning.
                var claim = RecordHeader.OfText(QueueHeaders.CronAuthor, $"{author}");
                headers = [claim, .. headers.Select(header => header.Key == claim.Key ? claim : header)];
            }

            signed.Append(record.TimestampMs, record.Key, record.Value, headers);
            if (signed.PlainSizeBytes > BatchBytesMax)
                return null;
        }

        return signed.Build().ToArray();
    }
}

/// <summary>The result of authorizing a cron message's author. The numeric values are persisted.</summary>
internal enum CronAuthorization : sbyte
{
    Allowed = 0,

    /// <summary>
    /// The author has lost WRITE permission on the exchange. The message is retained, and resumes when the permission is restored.
    /// </summary>
    Suspended = 1,

    /// <summary>The cluster has an authorizer, but the message has no recorded author. The message still repeats.</summary>
    Ownerless = 2,
}
