namespace LogCluster.Interop.Tiering;

/// <summary>
/// Runs a node process with each provider of the AWS credential chain. The SDK loads some providers by reflection, so these tests matter
/// most on the native binary, which NATIVE_PROGRAMS selects.
/// </summary>
public sealed class CredentialChainTests : IDisposable
{
    private const string Role = "arn:aws:iam::123456789012:role/nodes";
    private const string AssumesRole = $"role_arn = {Role}\nexternal_id = tenant";
    private const string StaticKeys = "AWS_ACCESS_KEY_ID=ENVIRONMENT AWS_SECRET_ACCESS_KEY=s";
    private const string Container = "AWS_CONTAINER_CREDENTIALS_FULL_URI={stub}/container";
    private const string Instance = "AWS_EC2_METADATA_DISABLED=false";

    /// <summary>The SHA-1 of the session name, as <c>aws sso login</c> names its cache file.</summary>
    private const string SsoCacheFile = "71b21161ffa1e6516bcc072aaf5ef38cbe85b511.json";

    private const string ExpiredSsoToken = """
        { "startUrl": "https://example.com/start", "region": "us-east-1", "accessToken": "expired", "expiresAt": "2020-01-01T00:00:00Z",
          "clientId": "c", "clientSecret": "s", "refreshToken": "r", "registrationExpiresAt": "2099-01-01T00:00:00Z" }
        """;

    private const string Profiles = $"""
        [profile static]
        aws_access_key_id = PROFILE
        aws_secret_access_key = s
        [profile process]
        credential_process = cat ~/process.json
        [profile failing-process]
        credential_process = false
        [profile hanging-process]
        credential_process = sh ~/hang-once
        [profile web]
        role_arn = {Role}
        web_identity_token_file = ~/token
        [profile role]
        {AssumesRole}
        source_profile = static
        [profile chained-role]
        {AssumesRole}
        source_profile = role
        [profile role-of-web]
        {AssumesRole}
        source_profile = web
        [profile role-of-instance]
        role_arn = {Role}
        credential_source = Ec2InstanceMetadata
        [profile denied-role]
        role_arn = {Role}
        source_profile = static
        [profile sso]
        sso_session = company
        sso_account_id = 123456789012
        sso_role_name = nodes
        [sso-session company]
        sso_region = us-east-1
        sso_start_url = https://example.com/start
        """;

    private readonly string _home = Directory.CreateTempSubdirectory("logcluster-aws-").FullName;
    private readonly AwsStub _aws = new();

    public CredentialChainTests()
    {
        Directory.CreateDirectory($"{_home}/.aws/sso/cache");
        File.WriteAllText($"{_home}/.aws/sso/cache/{SsoCacheFile}", ExpiredSsoToken);
        File.WriteAllText($"{_home}/.aws/config", Expand(Profiles));
        File.WriteAllText($"{_home}/token", AwsStub.Token);
        File.WriteAllText($"{_home}/process.json", """{"Version":1,"AccessKeyId":"PROCESS","SecretAccessKey":"s"}""");
    }

    public void Dispose()
    {
        _aws.Dispose();
        Directory.Delete(_home, recursive: true);
    }

    [Theory]
    [InlineData("ENVIRONMENT", StaticKeys)]
    [InlineData("WEB", $"AWS_ROLE_ARN={Role} AWS_WEB_IDENTITY_TOKEN_FILE=~/token")]
    [InlineData("PROFILE", "AWS_PROFILE=static")]
    [InlineData("PROCESS", "AWS_PROFILE=process")]
    [InlineData("ROLE-PROFILE", "AWS_PROFILE=role")]
    [InlineData("ROLE-ROLE-PROFILE", "AWS_PROFILE=chained-role")]
    [InlineData("ROLE-WEB", "AWS_PROFILE=role-of-web")]
    [InlineData("ROLE-INSTANCE", $"AWS_PROFILE=role-of-instance {Instance}")]
    [InlineData("SSO", "AWS_PROFILE=sso")]
    [InlineData("CONTAINER", $"{Container} AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=~/token")]
    [InlineData("INSTANCE", Instance)]
    public async Task A_node_signs_with_the_credentials_of_its_provider(string key, string variables)
    {
        await using var node = await StartAsync(variables);
        await Wait.UntilAsync(() => !_aws.Keys.IsEmpty, () => string.Join('\n', node.Lines));
        Assert.Equal(key, _aws.Keys.First());
    }

    [Theory]
    [InlineData("missing-token", $"AWS_ROLE_ARN={Role} AWS_WEB_IDENTITY_TOKEN_FILE=~/missing-token")]
    [InlineData("AccessDenied", "AWS_PROFILE=denied-role")]
    [InlineData("exit value 1", "AWS_PROFILE=failing-process")]
    [InlineData("", "")]
    public async Task Health_reports_a_provider_that_fails(string cause, string variables)
    {
        await using var node = await StartAsync(variables);
        var (_, output, _) = await Wait.ForAsync(
            () => new Tool(Executables.Logctl, "-b", node.Bootstrap, "health").TryAsync(),
            health =>
                health.ExitCode == 1
                && health.Output.Contains("the AWS credentials for s3://segments", StringComparison.Ordinal)
                && !health.Output.Contains("does not respond", StringComparison.Ordinal)
        );
        Assert.Contains(cause, output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_read_whose_response_is_lost_is_retried_before_its_caller_times_out()
    {
        _aws.LosesFirstRead = true;
        await using var node = await StartAsync(StaticKeys);
        await Wait.UntilAsync(() => !_aws.Keys.IsEmpty, () => string.Join('\n', node.Lines));
    }

    [Fact]
    public async Task A_credentials_file_is_reloaded_after_a_symlink_swap()
    {
        foreach (var key in (string[])["REVOKED", "ROTATED"])
        {
            Directory.CreateDirectory($"{_home}/{key}");
            await File.WriteAllTextAsync($"{_home}/{key}/keys", $"[default]\naws_access_key_id={key}\naws_secret_access_key=s\n");
        }

        Directory.CreateSymbolicLink($"{_home}/..data", "REVOKED");
        File.CreateSymbolicLink($"{_home}/keys", "..data/keys");
        await using var node = await StartAsync("AWS_SHARED_CREDENTIALS_FILE=~/keys");
        await Wait.ForAsync(
            () => new Tool(Executables.Logctl, "-b", node.Bootstrap, "health").TryAsync(),
            health => health.Output.Contains("(403)", StringComparison.Ordinal)
        );
        await new Tool("ln", "-sfn", "ROTATED", $"{_home}/..data").RunAsync();
        await Wait.UntilAsync(() => !_aws.Keys.IsEmpty, () => string.Join('\n', node.Lines));
    }

    [Fact]
    public async Task A_hung_credential_process_is_reported_and_replaced()
    {
        const string Script = "mkdir ~/hung 2>/dev/null && while [ -d ~/hung ]; do sleep 1; done; cat ~/process.json";
        await File.WriteAllTextAsync($"{_home}/hang-once", Script);
        await using var node = await StartAsync("AWS_PROFILE=hanging-process");
        await UntilLoggedAsync(node, "the credential provider does not respond");
        await Wait.UntilAsync(() => !_aws.Keys.IsEmpty, () => string.Join('\n', node.Lines));
        Directory.Delete($"{_home}/hung");
    }

    private static Task UntilLoggedAsync(BrokerProcess node, string text) =>
        Wait.UntilAsync(() => node.Lines.Any(line => line.Contains(text, StringComparison.Ordinal)), () => string.Join('\n', node.Lines));

    private string Expand(string text) =>
        text.Replace("~", _home, StringComparison.Ordinal).Replace("{stub}", _aws.Address, StringComparison.Ordinal);

    private async Task<BrokerProcess> StartAsync(string variables)
    {
        var inherited = Environment
            .GetEnvironmentVariables()
            .Keys.Cast<string>()
            .Where(name =>
                name.StartsWith("AWS_", StringComparison.Ordinal) || name.EndsWith("_proxy", StringComparison.OrdinalIgnoreCase)
            );
        string[] launcher =
        [
            "env",
            .. inherited.Select(name => $"--unset={name}"),
            $"HOME={_home}",
            $"AWS_ENDPOINT_URL={_aws.Address}",
            $"AWS_EC2_METADATA_SERVICE_ENDPOINT={_aws.Address}",
            "AWS_EC2_METADATA_DISABLED=true",
            "AWS_REGION=us-east-1",
            .. variables.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(Expand),
        ];
        var node = BrokerProcess.CreateThrough(launcher, $"logcluster.remote.log.storage.url=s3://segments?endpoint={_aws.Address}");
        await node.StartAgainAsync();
        return node;
    }
}
