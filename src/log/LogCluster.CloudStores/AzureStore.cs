using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Xml;
using Azure;
using Azure.Identity;
using Azure.Storage;
using Azure.Storage.Blobs;
using Azure.Storage.Blobs.Models;
using Azure.Storage.Blobs.Specialized;
using LogCluster.Core.Buffers;
using LogCluster.Storage.Objects;
using static LogCluster.CloudStores.CloudStore;

namespace LogCluster.CloudStores;

/// <summary>
/// An object store backed by block blobs in an Azure Blob Storage container. A large object is staged in blocks, and becomes visible when
/// its block list is committed. Azure verifies the MD5 of each upload. Thread-safe.
/// </summary>
/// <param name="environment">Returns the value of an environment variable, or null.</param>
public sealed class AzureStore(AzureAddress location, Func<string, string?> environment) : IObjectStore
{
    /// <summary>The page size of listings, as in S3. Callers limit the time per page.</summary>
    private const int PageEntriesMax = 1_000;

    private readonly Lazy<BlobContainerClient> _container = new(() => new AzureConnector(location, environment).Connect());

    public Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation) =>
        CallAsync(
            async container =>
            {
                var blob = container.GetBlockBlobClient(key);
                var validation = new UploadTransferValidationOptions { ChecksumAlgorithm = StorageChecksumAlgorithm.MD5 };
                using var buffer = new PooledBuffer((int)Math.Min(lengthBytes, PartBytes));
                if (lengthBytes <= PartBytes)
                {
                    await content(buffer.Memory);
                    var options = new BlobUploadOptions { TransferValidation = validation };
                    return await blob.UploadAsync(StreamOf(buffer.Memory), options, cancellation);
                }

                // Random ids keep an abandoned upload of the same key from replacing a block of this upload.
                var blockIds = new List<string>();
                for (var position = 0L; position < lengthBytes; position += PartBytes)
                {
                    var block = buffer.Memory[..(int)Math.Min(PartBytes, lengthBytes - position)];
                    await content(block);
                    blockIds.Add(Convert.ToBase64String(RandomNumberGenerator.GetBytes(18)));
                    await blob.StageBlockAsync(blockIds[^1], StreamOf(block), new() { TransferValidation = validation }, cancellation);
                }

                return await blob.CommitBlockListAsync(blockIds, new CommitBlockListOptions(), cancellation);
            },
            cancellation
        );

    public Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation) =>
        CallAsync(
            async container =>
            {
                try
                {
                    var options = new BlobDownloadOptions { Range = new(position, destination.Length) };
                    using var download = (await container.GetBlobClient(key).DownloadStreamingAsync(options, cancellation)).Value;
                    if (position > 0 && download.Details.ContentRange is null)
                        throw new IOException($"{location} has ignored the range of a request");

                    // A connection that ends early must not look like a short object.
                    var count = (int)Math.Min(download.Details.ContentLength, destination.Length);
                    await download.Content.ReadExactlyAsync(destination[..count], cancellation);
                    return count;
                }
                catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.InvalidRange)
                {
                    return 0;
                }
            },
            cancellation
        );

    public async IAsyncEnumerable<List<ListedObject>> ListAsync(string prefix, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var options = new GetBlobsByHierarchyOptions { Prefix = prefix, Delimiter = "/" };
        string? marker = null;
        do
        {
            var page = await CallAsync(ReadPageAsync, cancellation);
            yield return [.. page.Values.Select(item => EntryOf(item, prefix))];
            marker = page.ContinuationToken;
        } while (!string.IsNullOrEmpty(marker));

        async Task<Page<BlobHierarchyItem>> ReadPageAsync(BlobContainerClient container)
        {
            try
            {
                return await container
                    .GetBlobsByHierarchyAsync(options, cancellation)
                    .AsPages(marker, PageEntriesMax)
                    .FirstAsync(cancellation);
            }
            // The SDK does not check the root element, for example of a proxy's error page.
            catch (Exception e) when (e is XmlException or NullReferenceException)
            {
                throw new IOException($"{location} responded with a document that is not a listing", e);
            }
        }
    }

    /// <remarks>DeleteIfExists would also report success for a missing container.</remarks>
    public Task DeleteAsync(string key, CancellationToken cancellation) =>
        CallAsync(
            async container =>
            {
                try
                {
                    return await container.DeleteBlobAsync(key, cancellationToken: cancellation);
                }
                catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobNotFound)
                {
                    return null;
                }
            },
            cancellation
        );

    /// <remarks>Azure has no such request. It discards uncommitted blocks with their blob, or after seven days.</remarks>
    public Task AbortPutsAsync(string key, CancellationToken cancellation) => Task.CompletedTask;

    /// <remarks>All Azure clients of a process share one connection pool.</remarks>
    public void Dispose() { }

    private static ListedObject EntryOf(BlobHierarchyItem item, string prefix) =>
        item.Blob is { Properties: var properties } blob
            ? new(blob.Name[prefix.Length..], properties.ContentLength ?? long.MaxValue, properties.AccessTier == AccessTier.Archive)
            : new(item.Prefix[prefix.Length..], 0);

    private async Task<T> CallAsync<T>(Func<BlobContainerClient, Task<T>> call, CancellationToken cancellation)
    {
        try
        {
            return await call(_container.Value);
        }
        catch (Exception e)
            when (e is RequestFailedException or AggregateException or AuthenticationFailedException or TaskCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();

            // The SDK combines the failures of all attempts.
            throw Translate(e is AggregateException attempts ? attempts.InnerExceptions[^1] : e);
        }
    }

    /// <summary>Converts a failure of the SDK. An error response may quote the request, so only its error code is passed on.</summary>
    private IOException Translate(Exception fault) =>
        fault switch
        {
            RequestFailedException { ErrorCode: "BlobNotFound" } => new FileNotFoundException($"{location} has no such object", fault),
            RequestFailedException { ErrorCode: "BlobArchived" or "BlobBeingRehydrated" } refusal => new ArchivedObjectException(
                $"{location} responded with {refusal.ErrorCode}, because a lifecycle rule archived the object",
                fault
            ),
            RequestFailedException { Status: > 0 } refusal => new(
                $"{location} responded with {refusal.ErrorCode ?? "an error"} ({refusal.Status})",
                fault
            ),
            AuthenticationFailedException => new(
                $"the Azure credentials for {location} cannot be loaded: {fault.GetBaseException().Message.ReplaceLineEndings(" ")}",
                fault
            ),
            _ => new($"{location} cannot be used: {fault.GetBaseException().Message.ReplaceLineEndings(" ")}", fault),
        };
}
