using System.Diagnostics;
using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using LogCluster.Core.Buffers;
using LogCluster.Storage.Objects;
using static LogCluster.CloudStores.CloudStore;

namespace LogCluster.CloudStores;

/// <summary>
/// An object store backed by an S3 bucket. Large objects use multipart uploads, and the store verifies each part's MD5. If the address has
/// no credentials, they come from the <see cref="CredentialChain"/>. A throttled request is retried with a backoff. Thread-safe.
/// </summary>
public sealed class S3Store(S3Address location) : IObjectStore
{
    private readonly Lock _lock = new();
    private readonly Lazy<CredentialChain> _credentials = new(() => new(location));
    private AmazonS3Client? _client;

    public Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation) =>
        CallAsync(
            async client =>
            {
                using var buffer = new PooledBuffer((int)Math.Min(lengthBytes, PartBytes));
                if (lengthBytes > PartBytes)
                    return await PutInPartsAsync(client, key, lengthBytes, content, buffer, cancellation);
                await content(buffer.Memory);
                return (AmazonWebServiceResponse)
                    await RetryThrottledAsync(() => client.PutObjectAsync(NewRequest(), cancellation), cancellation);

                PutObjectRequest NewRequest() =>
                    new()
                    {
                        BucketName = location.Bucket,
                        Key = key,
                        InputStream = StreamOf(buffer.Memory),
                        MD5Digest = DigestOf(buffer.Span),
                        UseChunkEncoding = false,
                        DisablePayloadSigning = IsEncrypted(client),
                    };
            },
            cancellation
        );

    /// <summary>Performs a multipart upload. After a failure or a crash, the parts remain until <see cref="AbortPutsAsync"/>.</summary>
    private async Task<AmazonWebServiceResponse> PutInPartsAsync(
        AmazonS3Client client,
        string key,
        long lengthBytes,
        Func<Memory<byte>, ValueTask> content,
        PooledBuffer buffer,
        CancellationToken cancellation
    )
    {
        var upload = await RetryThrottledAsync(() => client.InitiateMultipartUploadAsync(location.Bucket, key, cancellation), cancellation);
        var parts = new List<PartETag>();
        for (var position = 0L; position < lengthBytes; position += PartBytes)
        {
            var part = buffer.Memory[..(int)Math.Min(PartBytes, lengthBytes - position)];
            await content(part);
            await _credentials.Value.RefreshAsync(cancellation);
            var uploaded = await RetryThrottledAsync(() => client.UploadPartAsync(RequestFor(part), cancellation), cancellation);
            parts.Add(new(parts.Count + 1, uploaded.ETag));
        }

        var completion = new CompleteMultipartUploadRequest
        {
            BucketName = location.Bucket,
            Key = key,
            UploadId = upload.UploadId,
            PartETags = parts,
        };
        return await RetryThrottledAsync(() => client.CompleteMultipartUploadAsync(completion, cancellation), cancellation);

        UploadPartRequest RequestFor(Memory<byte> part) =>
            new()
            {
                BucketName = location.Bucket,
                Key = key,
                UploadId = upload.UploadId,
                PartNumber = parts.Count + 1,
                InputStream = StreamOf(part),
                MD5Digest = DigestOf(part.Span),
                UseChunkEncoding = false,
                DisablePayloadSigning = IsEncrypted(client),
            };
    }

    public Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation) =>
        RetrySilentAsync(
            async (client, onProgress, attempt) =>
            {
                var request = new GetObjectRequest
                {
                    BucketName = location.Bucket,
                    Key = key,
                    ByteRange = new(position, position + destination.Length - 1),
                };
                try
                {
                    using var response = await client.GetObjectAsync(request, attempt);
                    if (position > 0 && response.HttpStatusCode != HttpStatusCode.PartialContent)
                        throw new IOException($"{location} has ignored the range of a request");

                    // A connection that ends early must not look like a short object.
                    var count = (int)Math.Min(response.ContentLength, destination.Length);
                    for (var received = 0; received < count; )
                    {
                        onProgress();
                        received += await response.ResponseStream.ReadAtLeastAsync(
                            destination[received..count],
                            1,
                            cancellationToken: attempt
                        );
                    }

                    return count;
                }
                catch (AmazonS3Exception e) when (e.StatusCode == HttpStatusCode.RequestedRangeNotSatisfiable)
                {
                    return 0;
                }
            },
            cancellation
        );

    public async IAsyncEnumerable<List<ListedObject>> ListAsync(string prefix, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var request = new ListObjectsV2Request
        {
            BucketName = location.Bucket,
            Prefix = prefix,
            Delimiter = "/",
        };
        do
        {
            var page = await RetrySilentAsync((client, _, attempt) => client.ListObjectsV2Async(request, attempt), cancellation);
            if (
                page.IsTruncated == true
                && (page.NextContinuationToken is null or "" || page.NextContinuationToken == request.ContinuationToken)
            )
                throw new IOException($"{location} has truncated a listing without a new continuation token");
            yield return
            [
                .. (page.S3Objects ?? []).Select(one => new ListedObject(
                    one.Key[prefix.Length..],
                    one.Size ?? long.MaxValue,
                    IsArchived(one)
                )),
                .. (page.CommonPrefixes ?? []).Select(key => new ListedObject(key[prefix.Length..], 0)),
            ];
            request.ContinuationToken = page.IsTruncated == true ? page.NextContinuationToken : null;
        } while (request.ContinuationToken is not null);
    }

    public Task DeleteAsync(string key, CancellationToken cancellation) =>
        RetrySilentAsync(
            async (client, _, attempt) =>
            {
                try
                {
                    return await client.DeleteObjectAsync(location.Bucket, key, attempt);
                }
                catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
                {
                    return null;
                }
            },
            cancellation
        );

    public Task AbortPutsAsync(string key, CancellationToken cancellation) =>
        RetrySilentAsync(
            async (client, _, attempt) =>
            {
                var listed = await client.ListMultipartUploadsAsync(location.Bucket, key, attempt);
                foreach (var upload in listed.MultipartUploads?.Where(upload => upload.Key == key) ?? [])
                    await client.AbortMultipartUploadAsync(location.Bucket, key, upload.UploadId, attempt);
                return listed;
            },
            cancellation
        );

    /// <summary>
    /// Whether the endpoint uses TLS. TLS and the MD5 digest then protect the payload, so payload signing is skipped to save time.
    /// </summary>
    private static bool IsEncrypted(AmazonS3Client client) =>
        client.Config.ServiceURL?.StartsWith("https:", StringComparison.OrdinalIgnoreCase) != false;

    private static bool IsArchived(S3Object listed) =>
        listed.StorageClass == S3StorageClass.Glacier || listed.StorageClass == S3StorageClass.DeepArchive;

#pragma warning disable CA5351 // It finds accidents, and is the one checksum that every store knows.
    private static string DigestOf(ReadOnlySpan<byte> bytes) => Convert.ToBase64String(MD5.HashData(bytes));
#pragma warning restore CA5351

    /// <summary>Runs an idempotent request, and retries it on another connection if the response does not start or stalls.</summary>
    /// <param name="call">Receives the client, a callback that restarts the timeout, and the token of the attempt.</param>
    private Task<T> RetrySilentAsync<T>(Func<AmazonS3Client, Action, CancellationToken, Task<T>> call, CancellationToken cancellation)
    {
        return CallAsync(client => RetryThrottledAsync(() => AttemptAsync(client), cancellation), cancellation);

        async Task<T> AttemptAsync(AmazonS3Client client)
        {
            for (var count = 0; count < TimedAttempts; count++)
            {
                using var attempt = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                attempt.CancelAfter(FirstByteTimeout);
                try
                {
                    return await call(client, () => attempt.CancelAfter(FirstByteTimeout), attempt.Token);
                }
                catch (Exception) when (attempt.IsCancellationRequested)
                {
                    cancellation.ThrowIfCancellationRequested();
                }
            }

            return await call(client, () => { }, cancellation);
        }
    }

    /// <summary>
    /// Retries a request that the store rejects with SlowDown or a similar error. The SDK's own retries are kept few, because they also
    /// delay the report of a wrong endpoint.
    /// </summary>
    private static async Task<T> RetryThrottledAsync<T>(Func<Task<T>> call, CancellationToken cancellation)
    {
        var startedAt = Stopwatch.GetTimestamp();
        for (var pause = ThrottlingBackoff.First; ; pause = ThrottlingBackoff.Next(pause))
        {
            try
            {
                return await call();
            }
            catch (AmazonServiceException e)
                when (e.StatusCode is HttpStatusCode.ServiceUnavailable or HttpStatusCode.TooManyRequests
                    && Stopwatch.GetElapsedTime(startedAt) < ThrottlingTimeout
                )
            {
                await Task.Delay(pause, cancellation);
            }
        }
    }

    private async Task<T> CallAsync<T>(Func<AmazonS3Client, Task<T>> call, CancellationToken cancellation)
    {
        try
        {
            await _credentials.Value.RefreshAsync(cancellation);

            // The region lookup blocks its thread.
            return await call(Volatile.Read(ref _client) ?? await Task.Run(Connect, cancellation).WaitAsync(cancellation));
        }
        catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
        {
            throw new FileNotFoundException($"{location} has no such object", e);
        }
        catch (AmazonS3Exception e) when (e.ErrorCode == "InvalidObjectState")
        {
            throw new ArchivedObjectException($"{location} responded with {e.ErrorCode}, because a lifecycle rule archived the object", e);
        }
        catch (AmazonS3Exception e) when (e.ErrorCode is "PathStyleDomainForbidden" or "SecondLevelDomainForbidden")
        {
            throw new IOException($"{location} rejects path-style requests ({e.ErrorCode}); add addressing=virtual to its address", e);
        }
        catch (AmazonServiceException e) when (e.ErrorCode is { Length: > 0 })
        {
            if (e.StatusCode == HttpStatusCode.Forbidden || e.ErrorCode is "ExpiredToken" or "InvalidToken")
                _credentials.Value.OnRejected();

            // An error response may quote the request and its key id, so only the error code is passed on.
            throw new IOException($"{location} responded with {e.ErrorCode} ({(int)e.StatusCode})", e);
        }
        catch (Exception e)
            when (e is AmazonServiceException or AmazonClientException or HttpRequestException or TimeoutException or WebException)
        {
            throw new IOException($"{location} cannot be used: {e.GetBaseException().Message.ReplaceLineEndings(" ")}", e);
        }
    }

    private AmazonS3Client Connect()
    {
        lock (_lock)
        {
            if (_client is not null)
                return _client;

            // The SDK's own checksums break several other stores.
            var config = new AmazonS3Config
            {
                RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
                ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
                MaxErrorRetry = 2,
            };

            // The SDK reads its default from AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL and the profile.
            var endpoint = location.Endpoint?.AbsoluteUri ?? config.ServiceURL;
            config.ForcePathStyle = location.UsesPathStyle ?? endpoint is not null;
            if (endpoint is not null)
            {
                config.ServiceURL = endpoint;
                config.AuthenticationRegion = location.Region
                    ?? FallbackRegionFactory.GetRegionEndpoint(includeInstanceMetadata: false)?.SystemName
                    ?? "us-east-1";
            }
            else if (location.Region is { } region)
            {
                config.RegionEndpoint = RegionEndpoint.GetBySystemName(region);
            }

            return _client = new(_credentials.Value, config);
        }
    }

    public void Dispose() => _client?.Dispose();
}
