namespace LogCluster.Storage.Objects;

/// <summary>The address of a bucket or a container in a cloud object store. Its text contains no credentials.</summary>
public abstract record CloudAddress;

/// <summary>
/// The address of a bucket in S3 or an S3-compatible store. Null values come from the standard AWS configuration sources.
/// </summary>
/// <param name="Endpoint">The URL of an S3-compatible store.</param>
/// <param name="UsesPathStyle">False names the bucket in the host name. Null selects path style for a custom endpoint.</param>
public sealed record S3Address(string Bucket, Uri? Endpoint, string? Region, bool? UsesPathStyle) : CloudAddress
{
    public string? AccessKeyId { get; init; }

    public string? SecretAccessKey { get; init; }

    public string? SessionToken { get; init; }

    /// <summary>Returns the bucket URL, without credentials.</summary>
    public override string ToString() => $"s3://{Bucket}";
}

/// <summary>
/// The address of a container in Azure Blob Storage. It cannot name an endpoint, because every request carries a reusable token: a user who
/// may set an address could otherwise collect the node's credentials.
/// </summary>
public sealed record AzureAddress(string Account, string Container) : CloudAddress
{
    public override string ToString() => $"azure://{Account}/{Container}";
}
