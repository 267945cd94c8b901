namespace LogCluster.Core.Security;

/// <summary>A long-lived key with which a user signs requests. Verification requires the secret itself, so it cannot be hashed.</summary>
/// <param name="CreatedMs">The creation time, in Unix milliseconds.</param>
public sealed record AccessKey(string Id, string Secret, long CreatedMs)
{
    /// <summary>Returns only the id, so that no log line contains the secret.</summary>
    public override string ToString() => Id;
}
