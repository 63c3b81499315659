// Calls ledger.exs through NSwag's client, and prints what generators.test.js expects.
using System;
using System.Linq;
using System.Net.Http;
using Generated;
using Newtonsoft.Json.Linq;

var api = new Client(new HttpClient()) { BaseUrl = args[0] };

var nobody = await api.Ledger_profileAsync(null, null, null, new() { Nick = null });
Console.WriteLine($"nil {nobody.Nick ?? "-"} {nobody.Role?.ToString() ?? "-"} {nobody.Boss?.Id.ToString() ?? "-"}");
var ann = await api.Ledger_profileAsync(null, null, null, new() { Nick = "ann" });
Console.WriteLine($"values {ann.Nick} {ann.Role.ToString().ToLower()} {ann.Boss.Id} {ann.Tags.Single()}");

var row = (await api.Ledger_rowsAsync(null, null, null, new())).Single();
Console.WriteLine($"records {row.Id} {row.Title ?? "-"} {row.Rows.Single().Title}");

var payments = await api.Ledger_paymentsAsync(null, null, null, new());
Console.WriteLine($"union {payments.First().Kind.ToString().ToLower()} {payments.First().Last4} {payments.Last().Cents}");

var at = new DateTimeOffset(2026, 3, 1, 10, 0, 0, TimeSpan.Zero);
var usage = await api.Ledger_usageAsync(null, null, null, new() { Bytes = 3_000_000_000, At = at });
Console.WriteLine($"numbers {usage.Bytes} {usage.Share}");
Console.WriteLine($"dates {usage.Day:yyyy-MM-dd} {usage.At.Value.UtcDateTime.Hour}");
Console.WriteLine($"scalars {usage.State} {usage.Code}");

// Each status of each function has a class of its own, with a numbered name.
async System.Threading.Tasks.Task<dynamic> ErrorOf(System.Threading.Tasks.Task call)
{
    try
    {
        await call;
        return null;
    }
    catch (ApiException e) when (e.StatusCode == 422)
    {
        return ((dynamic)e).Result;
    }
}

var soldOut = await ErrorOf(api.Ledger_orderAsync(null, null, null, new() { Count = 1 }));
var tooMany = await ErrorOf(api.Ledger_orderAsync(null, null, null, new() { Count = 9 }));
Console.WriteLine($"declared {soldOut.Code} {tooMany.Code} {((JObject)tooMany.Details)["max"]}".ToLower());
var invalid = await ErrorOf(api.Ledger_saveAsync(null, null, null, new()));
Console.WriteLine($"fields {((JArray)invalid.Details["email"])[0]}");
