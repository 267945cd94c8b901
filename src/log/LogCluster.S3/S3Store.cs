using System.Net;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Amazon;
using Amazon.Runtime;
using Amazon.RuntimeDependencies;
using Amazon.S3;
using Amazon.S3.Model;
using Amazon.SecurityToken;
using LogCluster.Core.Buffers;
using LogCluster.Storage.Objects;

namespace LogCluster.S3;

/// <summary>
/// An object store backed by an S3 bucket. Large objects use multipart uploads, and the store verifies each part's MD5. If the address has
/// no credentials, they come from the environment, the profile, a web identity or the instance role. Thread-safe.
/// </summary>
public sealed class S3Store(S3Address location) : IObjectStore
{
    /// <summary>The part size of multipart uploads. S3 requires at least 5 MiB.</summary>
    private const int PartBytes = 8 << 20;

    private readonly Lock _lock = new();
    private AmazonS3Client? _client;

    public Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation) =>
        CallAsync(async client =>
        {
            using var buffer = new PooledBuffer((int)Math.Min(lengthBytes, PartBytes));
            if (lengthBytes > PartBytes)
                return await PutInPartsAsync(client, key, lengthBytes, content, buffer, cancellation);
            await content(buffer.Memory);
            var request = new PutObjectRequest
            {
                BucketName = location.Bucket,
                Key = key,
                InputStream = StreamOf(buffer.Memory),
                MD5Digest = DigestOf(buffer.Span),
                UseChunkEncoding = false,
                DisablePayloadSigning = IsEncrypted,
            };
            return (AmazonWebServiceResponse)await client.PutObjectAsync(request, cancellation);
        });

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
        var upload = await client.InitiateMultipartUploadAsync(location.Bucket, key, cancellation);
        var parts = new List<PartETag>();
        for (var position = 0L; position < lengthBytes; position += PartBytes)
        {
            var part = buffer.Memory[..(int)Math.Min(PartBytes, lengthBytes - position)];
            await content(part);
            var request = new UploadPartRequest
            {
                BucketName = location.Bucket,
                Key = key,
                UploadId = upload.UploadId,
                PartNumber = parts.Count + 1,
                InputStream = StreamOf(part),
                MD5Digest = DigestOf(part.Span),
                UseChunkEncoding = false,
                DisablePayloadSigning = IsEncrypted,
            };
            parts.Add(new(parts.Count + 1, (await client.UploadPartAsync(request, cancellation)).ETag));
        }

        var completion = new CompleteMultipartUploadRequest
        {
            BucketName = location.Bucket,
            Key = key,
            UploadId = upload.UploadId,
            PartETags = parts,
        };
        return await client.CompleteMultipartUploadAsync(completion, cancellation);
    }

    public Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation) =>
        CallAsync(async client =>
        {
            var request = new GetObjectRequest
            {
                BucketName = location.Bucket,
                Key = key,
                ByteRange = new(position, position + destination.Length - 1),
            };
            try
            {
                using var response = await client.GetObjectAsync(request, cancellation);
                if (position > 0 && response.HttpStatusCode != HttpStatusCode.PartialContent)
                    throw new IOException($"{location} has ignored the range of a request");

                // A connection that ends early must not look like a short object.
                var count = (int)Math.Min(response.ContentLength, destination.Length);
                await response.ResponseStream.ReadExactlyAsync(destination[..count], cancellation);
                return count;
            }
            catch (AmazonS3Exception e) when (e.StatusCode == HttpStatusCode.RequestedRangeNotSatisfiable)
            {
                return 0;
            }
        });

    public Task<List<string>> ListAsync(string prefix, CancellationToken cancellation) =>
        CallAsync(async client =>
        {
            var names = new List<string>();
            var request = new ListObjectsV2Request
            {
                BucketName = location.Bucket,
                Prefix = prefix,
                Delimiter = "/",
            };
            do
            {
                var page = await client.ListObjectsV2Async(request, cancellation);
                var keys = (page.S3Objects ?? []).Select(found => found.Key).Concat(page.CommonPrefixes ?? []);
                names.AddRange(keys.Select(key => key[prefix.Length..]));
                request.ContinuationToken = page.IsTruncated == true ? page.NextContinuationToken : null;
            } while (request.ContinuationToken is not null);
            return names;
        });

    public Task DeleteAsync(string key, CancellationToken cancellation) =>
        CallAsync(async client =>
        {
            try
            {
                return await client.DeleteObjectAsync(location.Bucket, key, cancellation);
            }
            catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
            {
                return null;
            }
        });

    public Task AbortPutsAsync(string key, CancellationToken cancellation) =>
        CallAsync(async client =>
        {
            var listed = await client.ListMultipartUploadsAsync(location.Bucket, key, cancellation);
            foreach (var upload in listed.MultipartUploads?.Where(upload => upload.Key == key) ?? [])
                await client.AbortMultipartUploadAsync(location.Bucket, key, upload.UploadId, cancellation);
            return listed;
        });

    /// <summary>
    /// Whether the endpoint uses TLS. TLS and the MD5 digest then protect the payload, so payload signing is skipped to save time.
    /// </summary>
    private bool IsEncrypted => location.Endpoint is null or { Scheme: "https" };

    private static MemoryStream StreamOf(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetArray(bytes, out var array)
            ? new(array.Array!, array.Offset, array.Count, writable: false)
            : new(bytes.ToArray());

#pragma warning disable CA5351 // It finds accidents, and is the one checksum that every store knows.
    private static string DigestOf(ReadOnlySpan<byte> bytes) => Convert.ToBase64String(MD5.HashData(bytes));
#pragma warning restore CA5351

    private async Task<T> CallAsync<T>(Func<AmazonS3Client, Task<T>> call)
    {
        try
        {
            // The search for credentials and for the region blocks its thread.
            return await call(Volatile.Read(ref _client) ?? await Task.Run(Connect));
        }
        catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
        {
            throw new FileNotFoundException($"{location} has no such object", e);
        }
        catch (AmazonServiceException e) when (e.ErrorCode is { Length: > 0 })
        {
            // The text of a refusal may quote the request with its key id, so only the code is passed on.
            throw new IOException($"{location} answers {e.ErrorCode} ({(int)e.StatusCode})", e);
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

            // The SDK looks for this client by reflection when it has a web identity, which a native program cannot do.
            GlobalRuntimeDependencyRegistry.Instance.RegisterSecurityTokenServiceClient(context => new AmazonSecurityTokenServiceClient(
                new AnonymousAWSCredentials(),
                context.SecurityTokenServiceClientContextData.Region ?? RegionEndpoint.USEast1
            ));

            // The SDK's own checksums break several other stores.
            var config = new AmazonS3Config
            {
                ForcePathStyle = location.UsesPathStyle,
                RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
                ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
                MaxErrorRetry = 2,
            };
            if (location.Endpoint is { } endpoint)
                (config.ServiceURL, config.AuthenticationRegion) = (endpoint.AbsoluteUri, location.Region ?? "us-east-1");
            else if (location.Region is { } region)
                config.RegionEndpoint = RegionEndpoint.GetBySystemName(region);
            return _client = location switch
            {
                { AccessKeyId: { } id, SecretAccessKey: { } secret, SessionToken: { } token } => new(id, secret, token, config),
                { AccessKeyId: { } id, SecretAccessKey: { } secret } => new(id, secret, config),
                _ => new(config),
            };
        }
    }

    public void Dispose() => _client?.Dispose();
}
